// Shows inventory.json for the present place: all lists, the results of a search, or one row.
import { CALLERS } from "./callers.js";
import { showLag } from "./charts.js";
import { byId, el, facts, prose, update } from "./dom.js";
import { capitalized, duration } from "./format.js";
import { GROUP, GROUPS, OFFSETS } from "./groups.js";
import { QUEUE, QUEUES } from "./jobs.js";
import { PARTITIONS, TOPIC, TOPICS } from "./logs.js";
import { nameOf, place, placeWith } from "./place.js";
import { fetchJson } from "./request.js";
import { section } from "./table.js";
import { TRANSACTIONS } from "./transactions.js";

/** @typedef {import("./table.js").Row} Row @typedef {import("./table.js").Details} Details */

const TABLES = [TOPICS, GROUPS, QUEUES, TRANSACTIONS, CALLERS, PARTITIONS, OFFSETS];
const DETAILS = [TOPIC, GROUP, QUEUE];
const LONG_PAGE_ROWS = 25; // of a search, or of details
const OLD_MS = 10000;
const MAX_POINTS = 1800;

const [search, filter] = /** @type {HTMLInputElement[]} */ ([byId("search"), byId("within")]);
let opened = ""; // the link of the row whose details are shown
let isAsking = false;
let listsHash = "#all"; // the last place without details, to which Escape returns
let sought = ""; // the place of a search whose best result opens once it has arrived
/** @type {{hash?: string, answer: Row}} */
let shown = { answer: {} };
/** @type {Row} the last answer without parameters */
let overview = {};
/** @type {number[][]} the time and the lag of that row, since it was opened */
let points = [];

/** @param {string} hash */
const isOverview = (hash) => hash === "" || hash === "#all";
const detailsOf = () => DETAILS.find(({ parameter }) => place().has(parameter));

/** Continues the member's history with the finer points of this page. @param {Row} answer */
function lagOverTime({ item, history, age_ms: ageMs }) {
  const timeMs = Date.now() - ageMs;
  points = [...points.filter(([ms]) => ms < timeMs - 500), [timeMs, item.lag]].slice(-MAX_POINTS);
  const earlier = /** @type {number[][]} */ (history).map(([ms, lag]) => [timeMs - ms, lag]);
  return [...earlier.filter(([ms]) => ms < points[0][0] - 500), ...points];
}

/** @param {Details} details @param {Row} answer */
function showDetails(details, answer) {
  const { item } = answer;
  byId("details")?.setAttribute("data-kind", details.parameter);
  update(byId("kind"), capitalized(details.parameter));
  update(byId("title"), item ? [el("bdi", {}, nameOf(item)), details.badges(item)]
    : "age_ms" in answer && "Not found");
  byId("summary")?.toggleAttribute("hidden", !item);
  const isLong = TABLES.some(({ list }) => answer[list]?.count > LONG_PAGE_ROWS);
  filter.hidden = !filter.value && (!isLong || answer.hides_names);
  if (!item) return;
  update(byId("facts"), facts(...details.facts(item)),
    el("p", { class: "note muted" }, prose(details.advice(item, answer))));
  showLag(details.chart, lagOverTime(answer));
}

/** @param {Row} answer @param {boolean} hasRows */
function remark(answer, hasRows) {
  const details = detailsOf();
  const text = place().get("search");
  if (!("age_ms" in answer)) return "The topics, groups and queues are not known yet.";
  if (details && !answer.item) {
    return /^\d+$/.test(place().get(details.parameter) ?? "")
      ? `This ${details.parameter} was deleted, or has a new id.`
      : `No ${details.parameter} has this name${answer.hides_names ? ", or it is hidden" : ""}.`;
  }
  return [text && !hasRows && `Nothing matches “${text}”.`,
    answer.age_ms > OLD_MS && `These lists are ${duration(answer.age_ms)} old.`,
    answer.catches_up && hasRows && "This member may lack records, so it shows no rates of appends.",
    answer.hides_names && (hasRows || text)
      && "Names are hidden without the setting http_log_names: search for an id.",
  ].filter(Boolean).join(" ");
}

/** @param {Row} answer */
function show(answer) {
  const details = detailsOf();
  const left = opened;
  const tables = TABLES.filter(({ list }) => answer[list]?.matches);
  opened = details ? `#${details.parameter}=${answer.item?.id ?? 0}` : "";
  if (opened !== left) points = [];
  document.body.dataset.view = details ? "details" : (place().get("search") ? "search" : "all");
  if (details) showDetails(details, answer);
  else listsHash = placeWith({});
  shown = { hash: location.hash, answer };
  const focused = document.activeElement; // a row that moves loses the focus
  update(byId("lists"), tables.map((table) => section(table, answer[table.list])));
  if (focused instanceof HTMLAnchorElement) focused.focus({ preventScroll: true });
  update(byId("remark"), remark(answer, tables.length > 0));
  if (opened === left || (!opened && document.activeElement === search)) return;
  if (opened) scrollTo(0, 0);
  const target = opened ? byId("title") : document.querySelector(`#lists [href="${left}"]`);
  if (target instanceof HTMLElement) target.focus();
}

/** Opens the row with the name or id that was searched, or else the first one. */
function openBest() {
  const text = place().get("search")?.toLowerCase();
  const found = DETAILS.flatMap(({ parameter }) => (shown.answer[`${parameter}s`]?.rows ?? [])
    .map((/** @type {Row} */ row) => ({ parameter, row })));
  const best = found.find(({ row }) => [row.name?.toLowerCase(), String(row.id)].includes(text))
    ?? found[0];
  if (best) location.hash = `#${best.parameter}=${best.row.id}`;
}

/** Marks the lists as old. @param {Error} error */
function showFailure(error) {
  update(byId("outdated"), `These lists are not up to date. ${capitalized(error.message)}.`);
  return null;
}

/** Has one request at a time, however fast the user types. @returns {Promise<void>} */
export async function refreshInventory() {
  if (isAsking) return;
  const [{ hash }, query] = [location, place()];
  if (detailsOf() || query.get("search")) query.set("limit", String(LONG_PAGE_ROWS));
  isAsking = true;
  const answer = await fetchJson(`inventory.json?${query}`).catch(showFailure);
  isAsking = false;
  if (answer) update(byId("outdated"));
  if (answer && isOverview(hash)) overview = answer;
  if (location.hash !== hash) return refreshInventory();
  if (answer || shown.hash !== hash) show(answer ?? {});
  if (sought && sought === hash) openBest();
  sought = "";
}

function enterPlace() {
  const [used, other] = detailsOf() ? [filter, search] : [search, filter];
  const text = place().get("search") ?? "";
  if (used.value.trim() !== text) used.value = text;
  other.value = "";
  if (isOverview(location.hash)) show(overview); // also while the member does not answer
  refreshInventory();
}

for (const input of [search, filter]) {
  input.addEventListener("input", () => {
    const dropped = [...place().keys()].filter((key) => input === search || key.endsWith(".from"));
    const changes = Object.fromEntries(dropped.map((key) => [key, ""]));
    const next = placeWith({ ...changes, search: input.value.trim() });
    window.history[place().has("search") ? "replaceState" : "pushState"](null, "", next);
    enterPlace();
  });
}
search.addEventListener("keydown", (event) => {
  if (event.key !== "Enter" || event.isComposing || !search.value.trim()) return;
  if (shown.hash === location.hash) openBest();
  else sought = location.hash;
});
document.addEventListener("keydown", (event) => {
  const isTyping = event.target === search || event.target === filter;
  if (isTyping || event.ctrlKey || event.metaKey) return;
  if (event.key === "Escape" && opened) location.hash = listsHash;
  if (event.key !== "/") return;
  event.preventDefault();
  search.focus();
});
addEventListener("hashchange", enterPlace);
enterPlace();

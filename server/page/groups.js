// The groups of Kafka's clients: a table of those that the member reports, and the totals of all.
import { byId, el, prose, update } from "./dom.js";
import { count } from "./format.js";

/**
 * @typedef {{id: number, name?: string, members: number, lag: number}} Group
 * @typedef {{count: number, members: number, lag: number, groups: Group[]}} AllGroups
 */

const HEADINGS = ["Group", "Members", "Lag"];

/** @param {string} label @param {{id?: number, members: number, lag: number}} figures */
function row(label, { id, members, lag }) {
  return el("tr", id ? { "data-key": id } : {}, el("th", { scope: "row" }, label),
    el("td", lag && !members ? { class: "warning" } : {}, count(members)),
    el("td", {}, count(lag)));
}

/** @param {AllGroups} all */
function note({ count: total, groups }) {
  const rest = total - groups.length;
  const parts = [
    rest > 0 && `These have most lag. ${count(rest)} more: see 'replog group list'.`,
    groups.some((g) => !g.name) && "Names are hidden without the setting http_log_names.",
    "The lag counts the records after the committed offsets.",
  ];
  return el("p", { class: "muted" }, prose(parts.filter(Boolean).join(" ")));
}

/** @param {{kafka_groups?: AllGroups}} status */
export function showGroups({ kafka_groups: all }) {
  byId("kafka")?.toggleAttribute("hidden", !all);
  if (!all) return;
  // In the order of their lags, the rows of busy groups would move every second.
  const groups = [...all.groups].sort((a, b) => a.id - b.id);
  update(byId("groups"),
    el("table", {},
      el("thead", {}, el("tr", {}, HEADINGS.map((text) => el("th", { scope: "col" }, text)))),
      el("tbody", {}, groups.map((g) => row(g.name ?? `id ${g.id}`, g))),
      el("tfoot", {}, row(`All ${count(all.count)}`, all))),
    note(all));
}

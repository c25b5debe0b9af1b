// The shared consumers: a table of those that the member reports, and the totals of all.
import { byId, el, prose, update } from "./dom.js";
import { count, duration } from "./format.js";

/**
 * @typedef {{waiting: number, open: number, parked: number, oldest_ms: number}} Jobs
 * @typedef {Jobs & {id: number, log_id: number, name?: string, log?: string, at_limit: boolean,
 *   paused: boolean, dead_letters?: number}} Consumer
 * @typedef {Jobs & {count: number, consumers: Consumer[]}} AllJobs
 */

const HEADINGS = ["Consumer", "Waiting", "Open", "Parked", "Oldest"];

/** @param {Jobs} jobs */
function cells({ waiting, open, parked, oldest_ms: ageMs }) {
  return [el("td", {}, count(waiting)), el("td", {}, count(open)),
    el("td", parked ? { class: "warning" } : {}, count(parked)),
    el("td", {}, waiting || open ? duration(ageMs) : "–")];
}

/** @param {Consumer} c */
function row(c) {
  const log = c.log_id ? `log ${c.log ?? `id ${c.log_id}`}` : "default log";
  return el("tr", { "data-key": c.id },
    el("th", { scope: "row" }, c.name ?? `id ${c.id}`, el("p", { class: "muted" }, log),
      c.paused && el("p", { class: "warning" }, "Paused"),
      c.dead_letters !== undefined
        && el("p", { class: "muted" }, `Dead letters so far: ${count(c.dead_letters)}`),
      c.at_limit && el("p", { class: "warning" }, "At a limit: opens no further jobs")),
    cells(c));
}

/** @param {AllJobs} all */
function note({ count: total, consumers, parked }) {
  const rest = total - consumers.length;
  const parts = [
    rest > 0 && `These have most parked jobs, or the oldest ones. ${count(rest)} more:`
      + " see 'replog consumer list'.",
    consumers.some((c) => !c.name) && "Names are hidden without the setting http_log_names.",
    "Oldest is the age of the oldest job that is waiting or open.",
    parked > 0 && "Parked jobs hold their log until 'replog consumer retry' or"
      + " 'replog consumer skip', or until they move to a dead-letter log.",
    consumers.some((c) => c.paused) && "A pause ends with 'replog consumer resume'.",
  ];
  return el("p", { class: "muted" }, prose(parts.filter(Boolean).join(" ")));
}

/** @param {Consumer} c */
const urgency = (c) => 2 * Number(c.at_limit) + Number(c.parked > 0);

/** @param {{jobs?: AllJobs}} status */
export function showJobs({ jobs: all }) {
  byId("shared")?.toggleAttribute("hidden", !all?.count);
  if (!all?.count) return;
  // In the order of their ages, the rows of busy consumers would move every second.
  const consumers = [...all.consumers].sort((a, b) => urgency(b) - urgency(a) || a.id - b.id);
  update(byId("jobs"),
    el("table", {},
      el("thead", {}, el("tr", {}, HEADINGS.map((text) => el("th", { scope: "col" }, text)))),
      el("tbody", {}, consumers.map(row)),
      el("tfoot", {},
        el("tr", {}, el("th", { scope: "row" }, `All ${count(all.count)}`), cells(all)))),
    note(all));
}

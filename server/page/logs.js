// The named logs: a table of those that the member reports, and the totals of all.
import { byId, el, prose, update } from "./dom.js";
import { bytes, count, duration } from "./format.js";

/**
 * @typedef {{bytes: number, key_bytes: number, records: number, records_per_s: number,
 *   bytes_per_s: number, timers: number, timer_bytes: number, timer_late_ms: number}} Figures
 * @typedef {Figures & {id: number, name?: string, lag: number}} Log
 * @typedef {Figures & {count: number, lagging: number, logs: Log[]}} AllLogs
 */

const HEADINGS = ["Log", "Size", "Keys", "Records", "Records/s", "Bytes/s", "Lag"];
const LATE_MS = 1000; // less lateness is normal

/** @param {Figures} figures */
function timerLine({ timers, timer_bytes: size, timer_late_ms: lateMs }) {
  const isLate = lateMs >= LATE_MS;
  return timers > 0 && el("p", { class: isLate ? "warning" : "muted" },
    `${count(timers)} timer${timers === 1 ? "" : "s"}, ${bytes(size)}`,
    isLate && `, ${duration(lateMs)} late`);
}

/**
 * @param {string | number} key
 * @param {string} name
 * @param {Figures} figures
 * @param {string} lag
 */
function row(key, name, figures, lag) {
  const cells = [bytes(figures.bytes), `~${bytes(figures.key_bytes)}`, count(figures.records),
    count(figures.records_per_s), bytes(figures.bytes_per_s), lag];
  return el("tr", { "data-key": key },
    el("th", { scope: "row" }, name, timerLine(figures)), cells.map((text) => el("td", {}, text)));
}

/** @param {AllLogs} all */
function note({ count: total, logs }) {
  const rest = total - logs.length;
  const parts = [
    rest > 0 && `These are the largest, the busiest and those with most lag. ${count(rest)} more:`
      + " see 'replog log list'.",
    logs.some((log) => !log.name) && "Names are hidden without the setting http_log_names.",
    "Keys estimates the disk space of keys and values, in addition to the size of the records.",
    "Lag counts the records that the slowest consumer has not processed.",
  ];
  return el("p", { class: "muted" }, prose(parts.filter(Boolean).join(" ")));
}

/** @param {{named_logs?: AllLogs}} status */
export function showLogs({ named_logs: all }) {
  byId("named")?.toggleAttribute("hidden", !all?.count);
  if (!all?.count) return;
  update(byId("logs"),
    el("table", {},
      el("thead", {}, el("tr", {}, HEADINGS.map((text) => el("th", { scope: "col" }, text)))),
      el("tbody", {},
        all.logs.map((log) => row(log.id, log.name ?? `id ${log.id}`, log, count(log.lag)))),
      el("tfoot", {},
        row("all", `All ${count(all.count)}`, all, `in ${count(all.lagging)} of them`))),
    note(all));
}

// The queues, which are the shared consumers.
import { el } from "./dom.js";
import { count, duration, exactDuration } from "./format.js";
import { linkTo, nameOf } from "./place.js";
import { LAG, badge } from "./table.js";

/** @typedef {import("./table.js").Row} Row */

/** @param {Row} q */
const oldest = (q) => (q.lag ? duration(q.oldest_ms) : "–");
/** @param {Row} q */
const logOf = (q) => nameOf({ id: q.log_id, name: q.log });
/** The member checks only the oldest jobs of a long queue. @param {Row} q */
const failing = (q) => `${q.unchecked && q.failing ? "≥ " : ""}${count(q.failing)}`;
/** @param {Row} q */
const allFail = (q) => q.failing > 0 && q.failing + q.unchecked === q.open
  && `All ${q.unchecked ? "of the oldest" : "open"} jobs have failed`;

/** @param {Row} q */
const label = (q) => [
  linkTo("queue", q),
  el("p", { class: "muted" }, q.log_id ? `log ${logOf(q)}` : "default log"),
  allFail(q) && el("p", { class: "warning" }, allFail(q)),
  q.paused && el("p", { class: "warning" }, "Paused"),
  q.at_limit && el("p", { class: "warning" }, "At a limit: opens no further jobs")];

/** @type {import("./table.js").Table} */
export const QUEUES = {
  list: "queues",
  id: "jobs",
  title: "Queues",
  columns: [
    { title: "Consumer", field: "name", cell: label },
    { title: "Waiting", field: "waiting", style: "extra" },
    { title: "Open", field: "open", style: "extra" },
    { title: "Failing", field: "failing", style: "extra", isOptional: true, cell: failing },
    { title: "Parked", field: "parked",
      cell: (q) => el("span", q.parked ? { class: "warning" } : {}, count(q.parked)) },
    { title: "Dead letters", field: "dead_letters", style: "extra", isOptional: true },
    { title: "Oldest", field: "oldest_ms", cell: oldest },
    { ...LAG, title: "Backlog" }],
  note: "The backlog counts the waiting and open jobs. Failing jobs are open, and have failed"
    + " before. Queues at a limit, or with parked or failing jobs, come first.",
};

/** @type {import("./table.js").Details} */
export const QUEUE = {
  parameter: "queue",
  chart: "Backlog: waiting and open jobs",
  badges: (q) => [q.ordered && badge("ordered by key"), q.paused && badge("paused", "warning"),
    q.parked > 0 && badge(`${count(q.parked)} parked`, "warning"),
    allFail(q) && badge("failing", "warning"), q.at_limit && badge("at a limit", "warning")],
  facts: (q) => [
    ["Log", q.log_id ? linkTo("topic", { id: q.topic_id, name: logOf(q) }) : "default log"],
    ["Waiting", count(q.waiting)],
    ["Open", count(q.open)],
    ["Of those, failing", failing(q)],
    ["Parked", count(q.parked)],
    ["Dead letters so far", count(q.dead_letters)],
    ["Oldest job", oldest(q)],
    ["Attempts", count(q.attempts)],
    ["Lease", exactDuration(q.lease_ms)]],
  advice: (q) => ["'replog consumer jobs' shows why jobs have failed.",
    q.parked > 0 && "Parked jobs hold their log until 'replog consumer retry' or"
      + " 'replog consumer skip'.",
    q.paused && "The pause ends with 'replog consumer resume'."].filter(Boolean).join(" "),
};

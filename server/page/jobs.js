// The queues, which are the shared consumers.
import { el } from "./dom.js";
import { count, duration } from "./format.js";
import { linkTo, nameOf } from "./place.js";
import { LAG, badge } from "./table.js";

/** @typedef {import("./table.js").Row} Row */

/** @param {Row} q */
const oldest = (q) => (q.lag ? duration(q.oldest_ms) : "–");
/** @param {Row} q */
const logOf = (q) => nameOf({ id: q.log_id, name: q.log });

/** @param {Row} q */
const label = (q) => [
  linkTo("queue", q),
  el("p", { class: "muted" }, q.log_id ? `log ${logOf(q)}` : "default log"),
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
    { title: "Parked", field: "parked",
      cell: (q) => el("span", q.parked ? { class: "warning" } : {}, count(q.parked)) },
    { title: "Dead letters", field: "dead_letters", style: "extra", isOptional: true },
    { title: "Oldest", field: "oldest_ms", cell: oldest },
    LAG],
  note: "Lag counts the waiting and open jobs. Queues with parked jobs or at a limit come first.",
};

/** @type {import("./table.js").Details} */
export const QUEUE = {
  parameter: "queue",
  chart: "Waiting and open jobs",
  badges: (q) => [q.ordered && badge("ordered by key"), q.paused && badge("paused", "warning"),
    q.parked > 0 && badge(`${count(q.parked)} parked`, "warning"),
    q.at_limit && badge("at a limit", "warning")],
  facts: (q) => [
    ["Log", q.log_id ? linkTo("topic", { id: q.topic_id, name: logOf(q) }) : "default log"],
    ["Waiting", count(q.waiting)],
    ["Open", count(q.open)],
    ["Parked", count(q.parked)],
    ["Dead letters so far", count(q.dead_letters)],
    ["Oldest job", oldest(q)],
    ["Attempts", count(q.attempts)],
    ["Lease", q.lease_ms < 10000 ? `${q.lease_ms} ms` : duration(q.lease_ms)]],
  advice: (q) => ["'replog consumer jobs' shows why jobs have failed.",
    q.parked > 0 && "Parked jobs hold their log until 'replog consumer retry' or"
      + " 'replog consumer skip'.",
    q.paused && "The pause ends with 'replog consumer resume'."].filter(Boolean).join(" "),
};

// The topics and the other named logs, and the partitions of one.
import { el } from "./dom.js";
import { bytes, count, duration, exactBytes, exactDuration } from "./format.js";
import { linkTo } from "./place.js";
import { LAG, badge } from "./table.js";

/** @typedef {import("./table.js").Row} Row */

const LATE_MS = 1000; // less lateness is normal

/** @param {Row} figures */
function timerLine({ timers, timer_bytes: size, timer_late_ms: lateMs }) {
  const isLate = lateMs >= LATE_MS;
  return timers > 0 && el("p", { class: isLate ? "warning" : "muted" },
    `${count(timers)} timer${timers === 1 ? "" : "s"}, ${bytes(size)}`,
    isLate && `, ${duration(lateMs)} late`);
}

/** @param {Row} t */
const badges = (t) => [
  t.partitions > 1 && badge(`${count(t.partitions)} partitions`),
  t.missing > 0 && badge(`${count(t.missing)} missing`, "warning"),
  t.policy.startsWith("compact") && badge("compacted"),
  t.policy === "groups" && badge("internal")];

/** Compaction leaves gaps between the offsets. The total has no policy. @param {Row} t */
const records = (t) =>
  `${t.policy?.startsWith("compact") && t.records ? "≤ " : ""}${count(t.records)}`;

/** @param {Row} t */
function retention({ policy, retain_bytes: size, retain_ms: age, partitions }) {
  if (policy === "compact") return "the last record of each key";
  const each = partitions > 1 ? " per partition" : "";
  return [age && exactDuration(age), size && `${exactBytes(size)}${each}`]
    .filter(Boolean).join(" or ") || "unlimited";
}

/** @type {import("./table.js").Column} */
const SIZE = { title: "Size", field: "bytes", cell: (row) => bytes(row.bytes) };
const RATE = { title: "Records/s", field: "records_per_s", style: "extra" };

/** @type {import("./table.js").Table} */
export const TOPICS = {
  list: "topics",
  id: "logs",
  title: "Topics and logs",
  columns: [
    { title: "Name", field: "name", cell: (t) => [linkTo("topic", t), badges(t), timerLine(t)] },
    SIZE,
    { title: "Keys", field: "key_bytes", style: "extra", cell: (t) => `~${bytes(t.key_bytes)}` },
    { title: "Records", field: "records", style: "extra", cell: records },
    { title: "Timers", field: "timers", style: "extra", isOptional: true },
    RATE,
    { title: "Bytes/s", field: "bytes_per_s", style: "extra", cell: (t) => bytes(t.bytes_per_s) },
    LAG],
  totalNote: timerLine,
  note: "Lag counts the records from the position of the slowest group or consumer on."
    + " The size includes the keys and their values.",
};

/** @type {import("./table.js").Table} */
export const PARTITIONS = {
  list: "partitions",
  id: "partitions",
  title: "Partitions",
  columns: [
    { title: "Partition", field: "partition", cell: (p) => [String(p.partition),
      p.consumer_lag > 0 && el("p", { class: "muted" },
        p.consumer ? `Consumer ${p.consumer}` : "A consumer", ` lags by ${count(p.consumer_lag)}`)],
    },
    { title: "First offset", field: "start_offset", style: "extra" },
    { title: "End offset", field: "end_offset" },
    SIZE, RATE,
    // A sum would mix the lags of different readers.
    { ...LAG, cell: (p, list) => p !== list.total && LAG.cell?.(p, list) }],
};

/** @type {import("./table.js").Details} */
export const TOPIC = {
  parameter: "topic",
  chart: "Lag of the slowest reader",
  badges,
  facts: (t) => [
    ["Records", records(t)],
    ["Size", bytes(t.bytes)],
    ["Of that, keys and values", t.key_bytes && `~${bytes(t.key_bytes)}`],
    ["Appended per second", `${count(t.records_per_s)} records, ${bytes(t.bytes_per_s)}`],
    ["Retention", retention(t)],
    ["Timers", timerLine(t)],
    ["Groups", count(t.groups)],
    ["Consumers", count(t.consumers)]],
  advice: (t, { groups }) => (groups.count < t.groups
    ? "The cluster has too many offsets to list all groups here: see 'replog topic describe'."
    : "For all settings, see 'replog topic describe' or 'replog log list'."),
};

// The groups of Kafka's clients, and the offsets of one.
import { el } from "./dom.js";
import { count } from "./format.js";
import { linkTo } from "./place.js";
import { LAG, badge } from "./table.js";

/** @typedef {import("./table.js").Row} Row */

/** @param {Row} g */
function state(g) {
  if (g.state === "Empty") return badge(g.state, g.lag ? "warning" : "");
  return badge(g.state, g.state === "Stable" ? "ok" : "info");
}

/** @param {Row} g */
const failing = (g) => g.failing > 0 && badge(`${count(g.failing)} failing`, "warning");

/** Clients of one program often have the same id, so each has a number, too. @param {Row} p */
function owner(p) {
  if (typeof p.open === "number") return [`shared, ${count(p.open)} open`, failing(p)];
  return [p.client && [el("bdi", {}, p.client), " "],
    el("span", { class: "muted" }, p.member ? `client ${p.member}` : "no owner")];
}

/** @type {import("./table.js").Table} */
export const GROUPS = {
  list: "groups",
  id: "groups",
  title: "Groups",
  columns: [
    { title: "Name", field: "name", cell: (g) => [linkTo("group", g), state(g), failing(g)] },
    { title: "Partitions", field: "partitions", style: "extra" },
    { title: "Members", field: "members" },
    LAG],
};

/** @type {import("./table.js").Table} */
export const OFFSETS = {
  list: "offsets",
  id: "offsets",
  title: "Partitions",
  columns: [
    { title: "Partition", field: "name", cell: (p) => [
      linkTo("topic", { id: p.topic_id, name: p.topic }), ` / ${p.partition}`,
      p.offset < p.start_offset && badge("records dropped", "warning"),
      el("p", { class: "narrow" }, owner(p))] },
    { title: "Owner", field: "member", style: "text extra", cell: owner },
    { title: "Offset", field: "offset", cell: (p) => count(p.offset) || "–" },
    { title: "End offset", field: "end_offset", style: "extra" },
    LAG],
  note: "Lag counts the records from the committed offset on, or all if there is no commit yet."
    + " In a share group, it counts the unfinished records.",
};

/** @type {import("./table.js").Details} */
export const GROUP = {
  parameter: "group",
  chart: "Lag",
  badges: state,
  facts: (g) => [
    ["Protocol", g.protocol === "consumer" ? "consumer (KIP-848)" : g.protocol],
    ["State", g.state],
    ["Members", count(g.members)],
    ...(g.protocol === "share"
      ? [["Open records", count(g.open)], ["Failing records", count(g.failing)]] : []),
    ["Topics", count(g.topics)],
    ["Partitions", count(g.partitions)]],
  advice: (g, { offsets }) => (offsets.count < g.partitions
    ? "The cluster has too many offsets to list them all here: see 'replog group describe'."
    : `To skip or repeat records, ${g.members ? "stop its members, and " : ""}`
      + "run 'replog group seek'."),
};

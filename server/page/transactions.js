// The oldest open transactions of Kafka's clients.
import { el } from "./dom.js";
import { duration } from "./format.js";
import { linkTo, nameOf } from "./place.js";
import { LAG } from "./table.js";

/** @type {import("./table.js").Table} */
export const TRANSACTIONS = {
  list: "transactions",
  id: "transactions",
  title: "Open transactions",
  columns: [
    { title: "Transactional id", field: "name", cell: (x) => [
      el("bdi", { class: "name" }, nameOf(x)),
      x.topic_id > 0 && el("p", { class: "muted" }, "topic ",
        linkTo("topic", { id: x.topic_id, name: x.topic }))] },
    { title: "Partitions", field: "partitions", style: "extra" },
    { title: "Open for", field: "age_ms", cell: (x) => duration(x.age_ms) },
    { ...LAG, title: "Held records" }],
  note: "Readers wait for the held records. This list has at most the 32 oldest transactions:"
    + " 'replog transaction list' shows all, with all their topics.",
};

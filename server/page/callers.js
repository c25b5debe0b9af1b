// The callers of this member: pairs of a user and a client id.
import { el } from "./dom.js";
import { bytes, exactBytes } from "./format.js";
import { nameOf } from "./place.js";

/** @typedef {import("./table.js").Row} Row */

/** @type {Record<string, string>} */
const SCOPES = { pair: "", user: " for the user", client: " for the client id" };

/** @param {string} title @param {string} kind @returns {import("./table.js").Column} */
const flow = (title, kind) => ({
  title,
  field: `${kind}_per_s`,
  cell: (c) => [bytes(c[`${kind}_per_s`]), c[`${kind}_quota`] > 0 && el("p", { class: "muted" },
    `quota ${exactBytes(c[`${kind}_quota`])}${SCOPES[c[`${kind}_scope`]]}`)],
});

/** @type {import("./table.js").Table} */
export const CALLERS = {
  list: "callers",
  id: "callers",
  title: "Callers of this member",
  columns: [
    { title: "User", field: "name", cell: (c) => [el("bdi", {}, nameOf(c)),
      c.client && el("p", { class: "muted" }, "client ", el("bdi", {}, c.client))] },
    flow("Produced/s", "produce"),
    flow("Consumed/s", "consume"),
    { title: "Requests/s", field: "requests_per_s", style: "extra" },
    { title: "Throttled", field: "throttled_percent", cell: (c) => el("span",
      c.throttled_percent ? { class: "warning" } : {}, `${c.throttled_percent} %`) }],
  note: "Rates are means of the last 5 to 10 s. The leader counts all appends."
    + " Throttled adds up the waits of a caller's connections, up to all of the time.",
};

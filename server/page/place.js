// The place within the page. The URL's fragment has it, as the parameters of inventory.json.
import { el } from "./dom.js";

export const place = () => new URLSearchParams(location.hash.slice(1));

/**
 * Returns the fragment of the present place with other parameters. A falsy value removes one.
 * @param {Record<string, string | number>} changes
 */
export function placeWith(changes) {
  const parameters = place();
  for (const [name, value] of Object.entries(changes)) {
    if (value) parameters.set(name, String(value));
    else parameters.delete(name);
  }
  return `#${String(parameters) || "all"}`; // an empty fragment would scroll to the top
}

/** @param {{id?: number, name?: string}} row */
export const nameOf = ({ id, name }) => name ?? `id ${id}`;

/** @param {string} kind @param {{id?: number, name?: string}} row */
export const linkTo = (kind, row) =>
  el("a", { href: `#${kind}=${row.id}`, class: "name" }, nameOf(row));

// A list of inventory.json as a table. The member sorts it, and divides it into pages.
import { byId, el, prose } from "./dom.js";
import { count } from "./format.js";
import { place, placeWith } from "./place.js";

/**
 * @typedef {Record<string, any>} Row with the fields of server/inventory/document.c
 * @typedef {{count: number, matches: number, from: number, limit: number, total: Row,
 *   rows: Row[]}} List
 *
 * @typedef {object} Column
 * @property {string} title
 * @property {string} field by which it sorts
 * @property {(row: Row, list: List) => unknown} [cell] by default, the field as a count
 * @property {string} [style] "text" aligns it to the left, and "extra" hides it on a phone
 * @property {boolean} [isOptional] it is hidden while its total is 0
 *
 * @typedef {{list: string, id: string, title: string, columns: Column[], note?: string,
 *   totalNote?: (total: Row) => unknown}} Table
 *
 * @typedef {object} Details the view of one row
 * @property {string} parameter that has its id
 * @property {string} chart the title of its lag over time
 * @property {(item: Row) => unknown} badges
 * @property {(item: Row) => unknown[][]} facts
 * @property {(item: Row, answer: Row) => string} advice
 */

/** @param {string} text */
export const badge = (text, level = "") => [" ", el("span", { class: `badge ${level}` }, text)];

/** @type {Column} */
export const LAG = {
  title: "Lag",
  field: "lag",
  style: "lag",
  cell: (row, { rows, total }) => [count(row.lag), row !== total && row.lag > 0 && el("progress",
    { value: row.lag, max: Math.max(...rows.map(({ lag }) => lag)), "aria-hidden": true })],
};

/** @param {Table} table @param {Column} column @param {List} list */
function heading({ list: name }, { title, field, style = "" }, { total }) {
  const isSorted = (place().get(`${name}.sort`) ?? "lag") === field;
  const order = isSorted && { "aria-sort": field in total ? "descending" : "ascending" };
  return el("th", { scope: "col", class: style, ...order },
    el("a", { href: placeWith({ [`${name}.sort`]: field, [`${name}.from`]: 0 }) }, title));
}

/** @param {Table} table @param {List} list */
function pager({ list: name, title }, { from, limit, matches, rows }) {
  /** @param {string} text @param {number} to @param {boolean} exists */
  const step = (text, to, exists) => el("a",
    { href: placeWith({ [`${name}.from`]: exists ? to : from }), "aria-disabled": !exists }, text);
  return rows.length < matches && el("nav", { class: "pager", "aria-label": `Pages: ${title}` },
    el("span", { class: "muted" },
      `${count(from + 1)}–${count(from + rows.length)} of ${count(matches)}`),
    step("Previous", Math.max(0, from - limit), from > 0),
    step("Next", from + limit, from + limit < matches));
}

/**
 * Keeps the order of the rows while one of their links is about to be chosen.
 * @param {Table} table @param {Row[]} rows
 */
function steady({ id }, rows) {
  const body = byId(id)?.querySelector("tbody:has(a:hover, a:focus-visible)");
  const keys = [...body?.children ?? []].map((tr) => Number(tr.getAttribute("data-key")));
  if (!rows.every((row) => keys.includes(row.id))) return rows;
  return [...rows].sort((a, b) => keys.indexOf(a.id) - keys.indexOf(b.id));
}

/** @param {Table} table @param {List} list */
export function section(table, list) {
  const columns = table.columns.filter((c) => !c.isOptional || list.total[c.field]);
  const [first, ...others] = columns;
  /** @param {Column} c @param {Row} row */
  const content = (c, row) => (c.cell ? c.cell(row, list) : count(row[c.field]));
  /** @param {Row} row @param {unknown} label */
  const line = (row, label) => el("tr", { "data-key": row.id ?? "all" },
    el("th", { scope: "row" }, label),
    others.map((c) => el("td", { class: c.style ?? "" },
      (row !== list.total || c.field in row) && content(c, row))));
  const all = list.matches < list.count ? `${count(list.matches)} of` : "All";
  return el("section", { "data-key": table.id },
    el("div", { class: "heading" }, el("h2", {}, table.title), pager(table, list)),
    el("div", { id: table.id, class: "card figures" },
      el("table", { "aria-label": table.title },
        el("thead", {}, el("tr", {}, columns.map((c) => heading(table, c, list)))),
        el("tbody", {}, steady(table, list.rows).map((row) => line(row, content(first, row)))),
        list.count > 1 && el("tfoot", {},
          line(list.total, [`${all} ${count(list.count)}`, table.totalNote?.(list.total)]))),
      table.note && el("p", { class: "muted" }, prose(table.note))));
}

// A table that can be sorted and filtered. A refresh reuses its rows, so the scroll position stays.
import { element, fill, prose } from "./dom.js";
import { marked } from "./format.js";

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Node | string} show
 * @property {(row: Row) => number | string | null} [sortBy] without it, the column cannot be sorted
 * @property {string} [style] "number" aligns right and sorts largest first; "minor" is hidden on narrow screens
 * @property {string} [help]
 * @property {boolean} [optional] the column is hidden while `sortBy` gives null for every row
 * @property {(row: Row) => Doubt | undefined} [doubt] a note below the table says why the value is a bound or absent
 */

/** @typedef {{minor?: boolean, help?: string, optional?: boolean}} NumberOptions */

const collator = new Intl.Collator("en", { numeric: true });

/**
 * Rows without a value come last in both directions.
 * @param {number | string | null} a
 * @param {number | string | null} b
 * @param {number} direction
 */
function compare(a, b, direction) {
  if (a === null || b === null) return Number(a === null) - Number(b === null);
  return direction * (typeof a === "number" && typeof b === "number" ? a - b : collator.compare(String(a), String(b)));
}

/** @template Row */
export class Table {
  /**
   * @param {HTMLElement} parent
   * @param {Column<Row>[]} columns
   * @param {object} options
   * @param {string} [options.sortedBy] a column's title
   * @param {{input: HTMLElement, text: (row: Row) => string}} [options.filter]
   * @param {(row: Row) => boolean} [options.isCurrent]
   */
  constructor(parent, columns, options = {}) {
    this.columns = columns;
    this.options = options;
    /** @type {Row[]} */
    this.rows = [];
    this.ifEmpty = "";
    this.sorted = -1;
    this.direction = 1;
    this.heads = columns.map((column, i) => this.makeHead(column, i));
    this.body = element("tbody", "");
    this.table = element("table", "", element("thead", "", element("tr", "", ...this.heads)), this.body);
    this.empty = element("p", "empty");
    this.doubts = element("p", "note");
    parent.append(this.table, this.empty);
    if (columns.some(column => column.doubt)) parent.after(this.doubts);
    if (options.filter) options.filter.input.addEventListener("input", () => this.draw());
    if (options.sortedBy) this.sort(columns.findIndex(column => column.title === options.sortedBy));
  }

  /**
   * @param {Column<Row>} column
   * @param {number} index
   */
  makeHead(column, index) {
    const head = element("th", column.style || "", column.sortBy ? element("button", "", column.title) : column.title);
    head.scope = "col";
    if (column.help) head.title = column.help;
    if (column.sortBy) head.addEventListener("click", () => this.sort(index));
    return head;
  }

  /** @param {number} index */
  sort(index) {
    const first = this.heads[index].classList.contains("number") ? -1 : 1;
    this.direction = index === this.sorted ? -this.direction : first;
    this.sorted = index;
    for (const head of this.heads) head.removeAttribute("aria-sort");
    this.heads[index].setAttribute("aria-sort", this.direction > 0 ? "ascending" : "descending");
    this.draw();
  }

  /**
   * @param {Row[]} rows
   * @param {string} ifEmpty
   */
  show(rows, ifEmpty) {
    this.rows = rows;
    this.ifEmpty = ifEmpty;
    this.draw();
  }

  visibleRows() {
    const filter = this.options.filter;
    const wanted = filter && filter.input instanceof HTMLInputElement ? filter.input.value.trim().toLowerCase() : "";
    const rows = this.rows.filter(row => !filter || filter.text(row).toLowerCase().includes(wanted));
    const sortBy = this.sorted >= 0 && this.columns[this.sorted].sortBy;
    return sortBy ? rows.sort((a, b) => compare(sortBy(a), sortBy(b), this.direction)) : rows;
  }

  /**
   * One sentence for each reason, after the titles of the columns that it concerns.
   * @param {Row[]} rows
   */
  explainDoubts(rows) {
    /** @type {Map<string, Set<string>>} */
    const titles = new Map();
    for (const { title, doubt } of this.columns) {
      for (const { why } of rows.flatMap(row => doubt?.(row) ?? [])) titles.set(why, new Set(titles.get(why)).add(title));
    }
    fill(this.doubts, ...prose([...titles].map(([why, all]) => `${[...all].join(", ")}: ${why}.`).join(" ")));
  }

  draw() {
    const rows = this.visibleRows();
    const { filter, isCurrent } = this.options;
    while (this.body.rows.length > rows.length) this.body.deleteRow(-1);
    while (this.body.rows.length < rows.length) {
      this.body.append(element("tr", "", ...this.columns.map(column => element("td", column.style || ""))));
    }
    this.columns.forEach(({ optional, sortBy }, k) => {
      const isEmpty = Boolean(optional && sortBy && this.rows.every(row => sortBy(row) === null));
      for (const line of this.table.rows) line.cells[k].hidden = isEmpty;
    });
    rows.forEach((row, i) => {
      const line = this.body.rows[i];
      this.columns.forEach((column, k) => fill(line.cells[k], column.show(row)));
      if (isCurrent) line.setAttribute("aria-current", String(isCurrent(row)));
    });
    if (filter) filter.input.hidden = this.rows.length < 2 && rows.length === this.rows.length;
    this.table.hidden = rows.length === 0;
    this.explainDoubts(rows);
    fill(this.empty, this.rows.length > 0 ? "Nothing matches the filter." : this.ifEmpty);
    this.empty.hidden = rows.length > 0 || this.empty.textContent === "";
  }
}

/**
 * A column of numbers.
 * @template Row
 * @param {string} title
 * @param {(row: Row) => number | null} value
 * @param {(value: number | null) => Node | string} format
 * @param {NumberOptions} options
 * @returns {Column<Row>}
 */
export function numbers(title, value, format, { minor = false, help = "", optional = false } = {}) {
  return { title, sortBy: value, show: row => format(value(row)), style: minor ? "number minor" : "number", help, optional };
}

/**
 * A column of numbers that the daemon may mark as bounds, or leave out with a reason.
 * @template {Inexact} Row
 * @param {string} title
 * @param {string} member the number's name in `inexact`
 * @param {(row: Row) => number | null} value
 * @param {(value: number | null) => string} format
 * @param {NumberOptions} options
 * @returns {Column<Row>}
 */
export function inexactNumbers(title, member, value, format, options = {}) {
  const doubt = (/** @type {Row} */ row) => row.inexact[member];
  return { ...numbers(title, value, format, options), doubt, show: row => marked(format(value(row)), doubt(row)) };
}

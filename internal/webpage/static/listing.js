// Shows the tables of streams and consumers.

import { bar, find, h, name, update } from "./dom.js";
import { bytes, count, exact, plural } from "./format.js";

/** @import { Child } from "./dom.js" */
/** @import { Consumer, Listing, Stream } from "./types.js" */

/**
 * @template Row
 * @typedef {{title: string, cell: (row: Row) => Child[], optional?: boolean}} Column a narrow screen omits an optional column
 */

/** Backlogs below this never fill their bar, so a few messages do not look alarming. */
const leastFullBar = 100;

/**
 * Shows a name, and under it where it belongs. The default account goes without saying.
 * @param {string} own
 * @param {string} account
 * @param {string[]} parents
 * @returns {Child[]}
 */
function title(own, account, ...parents) {
  const path = account === "$G" ? parents : [account, ...parents];
  return [name(own), path.length > 0 && h("small", "", ...path.flatMap((part, i) => [i > 0 && " / ", name(part)]))];
}

/**
 * Returns the cell for backlogs, with a bar relative to the largest.
 * @param {number[]} all
 */
function backlogCell(all) {
  const full = Math.max(leastFullBar, ...all);
  return (/** @type {number} */ n) => [count(n), bar(n / full, "warn")];
}

/**
 * @template Row
 * @param {string} selector
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns the first names the row
 * @param {string | false} note
 */
function showTable(selector, rows, columns, note) {
  const classOf = (/** @type {Column<Row>} */ column) => (column.optional ? "optional" : "");
  update(find(selector),
    h("table", "",
      h("thead", "", h("tr", "", ...columns.map((column) => h("th", classOf(column), column.title)))),
      h("tbody", "", ...rows.map((row) => h("tr", "", ...columns.map((column, i) => h(i === 0 ? "th" : "td", classOf(column), ...column.cell(row))))))),
    note && h("p", "note", note));
}

/**
 * Explains the rows that a table does not show.
 * @param {string} things
 * @param {number} shown
 * @param {number} matching
 * @param {number} total
 */
function noteOn(things, shown, matching, total) {
  if (total === 0) return `There are no ${things} yet.`;
  if (matching === 0) return `No ${things} match the filter.`;
  return shown < matching && `These ${shown} of ${exact(matching)} ${things} have the largest backlog. Use the filter to find others.`;
}

/** @param {Listing} listing */
export function showListing({ streams, consumers, totals, matching_streams, matching_consumers }) {
  update(find("#totals"), `${plural(totals.messages, "message")} (${bytes(totals.bytes)}) in ${plural(totals.streams, "stream")}. `,
    `${plural(totals.consumers, "consumer")} with a backlog of ${count(totals.pending + totals.unacknowledged)}.`);
  const backlog = backlogCell(streams.map((stream) => stream.backlog));
  /** @type {Column<Stream>[]} */
  const streamColumns = [
    { title: "Stream", cell: (s) => title(s.name, s.account) },
    { title: "Messages", cell: (s) => [count(s.messages)] },
    { title: "Size", cell: (s) => [bytes(s.bytes)] },
    { title: "Consumers", cell: (s) => [count(s.consumers)], optional: true },
    { title: "Backlog", cell: (s) => backlog(s.backlog) },
  ];
  showTable("#streams", streams, streamColumns, noteOn("streams", streams.length, matching_streams, totals.streams));

  const pending = backlogCell(consumers.map((consumer) => consumer.pending));
  /** @type {Column<Consumer>[]} */
  const consumerColumns = [
    { title: "Consumer", cell: (c) => title(c.name, c.account, c.stream) },
    { title: "Redelivered", cell: (c) => [count(c.redelivered)] },
    { title: "Unacked", cell: (c) => [count(c.unacknowledged)] },
    { title: "Pending", cell: (c) => pending(c.pending) },
  ];
  showTable("#consumers", consumers, consumerColumns, noteOn("consumers", consumers.length, matching_consumers, totals.consumers));
}

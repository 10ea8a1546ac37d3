// A text area turns every line ending into LF. This module puts the original endings back.

/** @param {string} text */
const linesOf = (text) => text.match(/[^\r\n]*(?:\r\n|\r|\n)|[^\r\n]+/g) ?? [];

/** @param {string} line */
const endingOf = (line) => /[\r\n]*$/.exec(line.slice(-2))?.[0] ?? "";

/** @param {string} line */
const asShown = (line) => line.replace(/\r\n?/, "\n");

/**
 * Returns an edited text with the line endings of its original. A line keeps its ending, and a new line gets the most
 * frequent ending.
 * @param {string} original
 * @param {string} edited
 */
export function withEndingsOf(original, edited) {
  const old = linesOf(original), count = (/** @type {string} */ ending) => old.filter((line) => endingOf(line) === ending).length;
  const [usual = "\n"] = ["\n", "\r\n", "\r"].sort((a, b) => count(b) - count(a));
  /** @type {Map<string, string[]>} the original lines by how they are shown, last first */
  const unused = new Map();
  for (const line of old.reverse()) {
    const same = unused.get(asShown(line)) ?? [];
    same.push(line);
    unused.set(asShown(line), same);
  }
  return linesOf(edited).map(asShown).map((line) => unused.get(line)?.pop() ?? line.replace("\n", usual)).join("");
}

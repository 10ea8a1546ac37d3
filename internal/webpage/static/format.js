// Formats numbers for people.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const threeDigits = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const abbreviated = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {number} n */
export const exact = (n) => whole.format(n);

/** @param {number} n */
export const compact = (n) => abbreviated.format(n);

/** @param {number} n */
export const count = (n) => (n < 1e6 ? exact(n) : compact(n));

/**
 * @param {number} n
 * @param {string} one
 * @param {string} [many]
 */
export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

/** @param {number} n */
export function bytes(n) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  let unit = 0;
  for (; Math.abs(n) >= 1000 && unit < units.length - 1; unit++) n /= 1024;
  return `${threeDigits.format(n)}\u00a0${units[unit]}`;
}

/** @param {number} seconds */
export function latency(seconds) {
  if (seconds >= 1) return `${threeDigits.format(seconds)} s`;
  return seconds >= 1e-3 ? `${threeDigits.format(seconds * 1e3)} ms` : `${threeDigits.format(seconds * 1e6)} µs`;
}

/** @type {[string, number][]} */
const timeUnits = [["year", 365 * 86_400], ["day", 86_400], ["hour", 3600], ["minute", 60]];

/**
 * Rounds down to the largest unit that fits twice, so that "1 day" never stands for 47 hours.
 * @param {number} seconds
 */
export function duration(seconds) {
  const [unit, size] = timeUnits.find(([, each]) => seconds >= 2 * each) ?? ["second", 1];
  return plural(Math.floor(seconds / size), unit);
}

/** @param {number} n */
export const decimal = (n) => (n > 0 && n < 0.1 ? "<0.1" : compact(Math.round(10 * n) / 10));

/** @param {number} perSecond */
export const rate = (perSecond) => `${decimal(perSecond)} / s`;

const dates = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });

/**
 * Like the next two, it takes milliseconds since 1970, and uses the user's zone.
 * @param {number} time
 */
export const dayOf = (time) => dates.format(time);

/** @param {number} time */
export const clock = (time, withSeconds = false) => new Date(time).toTimeString().slice(0, withSeconds ? 8 : 5);

/** @param {number} time */
export const moment = (time) => `${dayOf(time)}, ${clock(time)}`;

/**
 * Turns a sentence of the node into one that stands alone. A name at its start keeps its case.
 * @param {string} text
 * @param {string[]} names
 */
export function sentence(text, names = []) {
  const begun = names.some((name) => text.startsWith(`${name} `) || text.startsWith(`${name}'`)) ? text : text.charAt(0).toUpperCase() + text.slice(1);
  return /[.?!]$/.test(begun) ? begun : `${begun}.`;
}

/** @param {{messages: number, bytes: number, seconds?: number}} backlog */
export function backlogText(backlog) {
  return `${plural(backlog.messages, "message")}, ${bytes(backlog.bytes)}${backlog.seconds ? `, ${duration(backlog.seconds)} left` : ""}`;
}

// The node puts the names that users have chosen in double quotes, and its commands in backticks.
const quotedOrCommand = /"(?:[^"\\]|\\.)*"|`((?:sudo|holdfast|nats|nsc|systemctl) [^`]+)`/g;

/**
 * Splits a sentence of the node into text and commands. Backticks in a name stay text.
 * @param {string} text
 * @returns {{text: string, isCommand: boolean}[]}
 */
export function splitCommands(text) {
  const parts = [];
  let from = 0;
  for (const match of text.matchAll(quotedOrCommand)) {
    if (match[1] === undefined) continue;
    parts.push({ text: text.slice(from, match.index), isCommand: false }, { text: match[1], isCommand: true });
    from = match.index + match[0].length;
  }
  return [...parts, { text: text.slice(from), isCommand: false }];
}

// Writes the durations of a configuration.

/** @type {[string, bigint][]} */
const units = [["d", 86_400_000_000_000n], ["h", 3_600_000_000_000n], ["min", 60_000_000_000n], ["s", 1_000_000_000n], ["ms", 1_000_000n], ["µs", 1000n], ["ns", 1n]];

/**
 * Rounds nothing, as in "1 min 30 s".
 * @param {bigint} nanoseconds more than 0
 */
export function exactDuration(nanoseconds) {
  const parts = [];
  for (const [unit, size] of units) {
    if (nanoseconds >= size) parts.push(`${nanoseconds / size} ${unit}`);
    nanoseconds %= size;
  }
  return parts.join(" ");
}

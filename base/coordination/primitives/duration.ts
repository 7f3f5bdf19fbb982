/** The written form of a duration, for `at`, flags and settings. */

/** The spellings of each unit, and its length in ms. */
const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(ms|msecs?|milliseconds?)$/, 1],
  [/^(s|secs?|seconds?)$/, 1000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
];
/** One count with its unit, and what separates it from the next. */
const TERM = /(\d+(?:\.\d+)?|an?\b)\s*([a-z]+)(?:[\s,]+and\s+|[\s,]*)/gy;

/** Reads a duration such as `500ms`, `1h30m`, `10 minutes` or `an hour and 30 minutes`, ms. Undefined for any other text. */
export function parseDurationMs(text: string): number | undefined {
  // A capital M could mean months.
  const lower = text
    .trim()
    .replace(/[a-z]+/gi, (word) => (word === "M" ? word : word.toLowerCase()));
  let sumMs = 0;
  let length = 0;
  for (const [term, count, unit] of lower.matchAll(TERM)) {
    const unitMs = UNITS.find(([spelling]) => spelling.test(unit))?.[1] ?? Number.NaN;
    sumMs += (count.startsWith("a") ? 1 : Number(count)) * unitMs;
    length += term.length;
  }
  return length > 0 && length === lower.length && Number.isFinite(sumMs) ? sumMs : undefined;
}

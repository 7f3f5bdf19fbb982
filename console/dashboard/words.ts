/** Number formatting for display. */

const SAMPLE_CHARACTERS = 120;

const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });

/** `29,847`; a dash for none. */
export function count(value: number | null | undefined): string {
  return isFigure(value) ? whole.format(value) : "–";
}

/** `99.5%` */
export function share(value: number | null | undefined, digits = 1): string {
  return isFigure(value) ? `${(value * 100).toFixed(digits)}%` : "–";
}

/** `0.4ms`, `12ms`, `1.24s` */
export function milliseconds(value: number | null | undefined): string {
  if (!isFigure(value)) return "–";
  if (value < 10) return `${value.toFixed(1)}ms`;
  return value < 1_000 ? `${whole.format(value)}ms` : `${(value / 1_000).toFixed(2)}s`;
}

/** `0.412ms`, `45.7ms`, `1,240ms`: the digits with which the commands print a measurement. */
export function measured(value: number | null | undefined): string {
  if (!isFigure(value) || value >= 10_000) return milliseconds(value);
  if (value === 0 || value >= 100) return `${whole.format(value)}ms`;
  return `${value.toFixed(value < 1 ? 3 : 1)}ms`;
}

/** `+0.4ms`, `−4.50s` */
export function signedMilliseconds(value: number | null | undefined): string {
  return isFigure(value) ? `${value < 0 ? "−" : "+"}${milliseconds(Math.abs(value))}` : "–";
}

/** `3h 27m`, `12s` */
export function duration(ms: number | null | undefined): string {
  if (!isFigure(ms)) return "–";
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 60) return `${seconds}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes}m ${seconds % 60}s`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours}h ${minutes % 60}m` : `${Math.floor(hours / 24)}d ${hours % 24}h`;
}

const compact = new Intl.NumberFormat("en-US", {
  notation: "compact",
  maximumSignificantDigits: 3,
});

/** `0.5/s`, `12.4K/s` */
export function rate(perSecond: number): string {
  return `${compact.format(Math.round(perSecond * 10) / 10)}/s`;
}

/** Formats bytes as `412 MiB`. */
export function mebibytes(bytes: number): string {
  return `${count(bytes / 2 ** 20)} MiB`;
}

/** Formats ms since 1970 as `14:05:09`, in the browser's time zone. It has its date if `nowMs` is on another day. */
export function clockTime(ms: number, nowMs: number = ms): string {
  const moment = new Date(ms);
  const time = moment.toLocaleTimeString("en-GB");
  if (moment.toDateString() === new Date(nowMs).toDateString()) return time;
  return `${moment.toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${time}`;
}

/** The beginning of a text, or of any other value's JSON. */
export function sample(value: unknown): string {
  const all = typeof value === "string" ? value : JSON.stringify(value);
  return all.length > SAMPLE_CHARACTERS ? `${all.slice(0, SAMPLE_CHARACTERS)}…` : all;
}

/** `inbox` as `Inbox`. */
export function capitalized(word: string): string {
  return word[0].toUpperCase() + word.slice(1);
}

/** `coordinationSuccessRate` as `coordination success rate`. */
export function spaced(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

function isFigure(value: number | null | undefined): value is number {
  return typeof value === "number" && Number.isFinite(value);
}

/** `, 250 frozen`, to follow a count of active agents; empty if none is frozen. */
export function frozenNote(frozen: number | undefined): string {
  return frozen === undefined ? "" : `, ${count(frozen)} frozen`;
}

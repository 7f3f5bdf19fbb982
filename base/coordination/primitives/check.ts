/**
 * Argument checks for this directory's entry points. An index is checked where it is created, so that columns can be
 * indexed without further checks.
 */

/** A RangeError with the parts of its message as fields, from which a higher layer makes an InvalidOptionError. */
export class ArgumentError extends RangeError {
  readonly field: string;
  readonly expected: string;
  readonly got: unknown;

  /** `shown` stands for `got` in the message. */
  constructor(field: string, expected: string, got: unknown, shown: string = String(got)) {
    super(`${field}: expected ${expected}, got ${shown}`);
    this.field = field;
    this.expected = expected;
    this.got = got;
  }
}

/** Throws RangeError unless `value` is a whole number in [min, max]; returns it. */
export function wholeNumber(field: string, value: number, min: number, max: number): number {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  throw new ArgumentError(field, `a whole number from ${min} to ${max}`, value);
}

/** Returns a share, 0 to 1; RangeError naming the field otherwise. */
export function share(field: string, value: number): number {
  if (value >= 0 && value <= 1) return value;
  throw new ArgumentError(field, "a share from 0 to 1", value);
}

/** Returns a time in ms, from 0 up; otherwise throws a RangeError that names the field. */
export function instant(field: string, timeMs: number): number {
  if (timeMs >= 0 && timeMs <= Number.MAX_SAFE_INTEGER) return timeMs;
  throw new ArgumentError(field, "a time from 0 ms", timeMs);
}

/** Returns a finite duration in ms, from 0 up; otherwise throws a RangeError that names the field. */
export function duration(field: string, ms: number): number {
  if (ms >= 0 && ms < Number.POSITIVE_INFINITY) return ms;
  throw new ArgumentError(field, "a duration from 0 ms", ms);
}

/** Refuses the options that a call would otherwise ignore. An ignored `at` or `select` makes the wrong agents act. */
import { nearest } from "../../coordination/nearest.ts";
import { InvalidOptionError } from "./errors.ts";

/**
 * What an option may be, besides undefined:
 *
 * - a type: a value that passes its test in {@link TYPES}
 * - `true`: anything but null, for an option whose reader checks it
 * - `data`: anything, because it is the user's own
 * - a table: like `true`, and if it is an object, one with those options
 */
type OptionRule = OptionType | "data" | true | OptionTable;

type OptionType =
  "boolean" | "number" | "string" | "function" | "signal" | "names" | "selection" | "time";

/** The options of one argument. */
export interface OptionTable {
  readonly [name: string]: OptionRule;
}

/** The table of a type of options. A new option does not compile until it is listed. */
export type TableOf<Options> = {
  readonly [Name in keyof Options]-?:
    | Exclude<OptionRule, OptionTable>
    | ([Extract<Options[Name], readonly unknown[]>] extends [never]
        ? TableOf<Extract<Options[Name], object>>
        : never);
};

/** Advice for an unknown name that is no typo, such as where it belongs. Undefined if there is none. */
export type OptionAdvice = (name: string, field: string) => string | undefined;

const isString = (value: unknown): boolean => typeof value === "string";
const isNumber = (value: unknown): boolean => typeof value === "number" && !Number.isNaN(value);
const isNames = (value: unknown): boolean => Array.isArray(value) && value.every(isString);

const TYPES: Readonly<Record<OptionType, [expected: string, test: (value: unknown) => boolean]>> = {
  boolean: ["true or false", (value) => typeof value === "boolean"],
  number: ["a number", isNumber],
  string: ["a string", isString],
  function: ["a function", (value) => typeof value === "function"],
  signal: ["an AbortSignal", (value) => typeof Object(value).throwIfAborted === "function"],
  names: ["an array of names", isNames],
  selection: ["a name or an array of names", (value) => isString(value) || isNames(value)],
  time: [
    'a Date, ms of the epoch, or a string such as "in 10 minutes"',
    (value) => isString(value) || isNumber(value) || value instanceof Date,
  ],
};

/** Returns `value` if it is of that type, and otherwise throws InvalidOptionError. */
export function checkType<Value>(field: string, value: Value, type: OptionType): Value {
  const [expected, test] = TYPES[type];
  if (test(value)) return value;
  throw new InvalidOptionError(field, value, expected);
}

/**
 * Checks an argument of options, called `field` in errors, against a table, or against a list of names whose values the
 * caller checks. Returns options that can be spread: `given` itself if it is a plain object, and otherwise a copy with
 * what it inherits. It allocates nothing for a plain object. Throws InvalidOptionError.
 */
export function knownOptions<Options>(
  field: string,
  given: Options,
  known: OptionTable | readonly string[],
  advice?: OptionAdvice,
): Options {
  if (given === undefined) return given;
  if (typeof given !== "object" || given === null || Array.isArray(given)) {
    // The type and not the value, which may be a secret.
    const type = given === null ? null : Array.isArray(given) ? "array" : typeof given;
    throw new InvalidOptionError(field, type, `an object with any of ${namesIn(known).join(", ")}`);
  }
  const isPlain = Object.getPrototypeOf(given) === Object.prototype;
  let options = (isPlain ? given : flattened(given, namesIn(known))) as Record<string, unknown>;
  for (const name in options) {
    if (isList(known) ? !known.includes(name) : !Object.hasOwn(known, name))
      throw unknownName(field, "option", name, namesIn(known), advice?.(name, field));
    const value = options[name];
    if (isList(known) || value === undefined) continue;
    const checked = checkedValue(field, name, value, known[name], advice);
    if (checked !== value && typeof value === "object") options = { ...options, [name]: checked };
  }
  return options as Options;
}

/** Like {@link knownOptions}, for options that another process checks. */
export function plainOptions<Options>(given: Options): Options {
  const isInstance = typeof given === "object" && given !== null && !Array.isArray(given);
  return isInstance ? (flattened(given, []) as Options) : given;
}

/** The error for a `name` that is not among the `known` ones. It suggests the nearest, unless there is other `advice`. */
export function unknownName(
  field: string,
  what: "option" | "event",
  name: string,
  known: readonly string[],
  advice?: string,
): InvalidOptionError {
  const meant =
    nearest(name, known) ??
    known.find((each) => name !== "" && each.startsWith(name)) ??
    known.find((each) => each.length > 2 && name.startsWith(each));
  const fix =
    advice ?? (meant ? `did you mean "${meant}"?` : `expected one of ${known.join(", ")}`);
  const problem = `unknown ${what} ${JSON.stringify(name.slice(0, 80))}; ${fix}`;
  return new InvalidOptionError(field, name, { problem });
}

function checkedValue(
  field: string,
  name: string,
  value: unknown,
  rule: OptionRule,
  advice: OptionAdvice | undefined,
): unknown {
  if (rule === "data") return value;
  if (typeof rule === "string")
    return TYPES[rule][1](value) ? value : checkType(pathOf(field, name), value, rule);
  if (value === null)
    throw new InvalidOptionError(
      pathOf(field, name),
      value,
      "a value, or undefined for the default",
    );
  if (rule === true || typeof value !== "object") return value;
  return knownOptions(pathOf(field, name), value, rule, advice);
}

/** The options of a whole call are named without their argument, as its reader names them. */
function pathOf(field: string, name: string): string {
  return /^(options|mesh\.|ctx\.|result\.)/.test(field) ? name : `${field}.${name}`;
}

/** A plain object with the enumerable properties and the getters of an instance, and the methods that are options. */
function flattened(instance: object, known: readonly string[]): object {
  const entries = new Map<string, unknown>();
  // The last prototype of a chain is `Object.prototype`, perhaps that of another realm.
  for (let each = instance; each !== null; each = Object.getPrototypeOf(each)) {
    if (Object.hasOwn(each, "isPrototypeOf")) break;
    for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(each))) {
      if (entries.has(name) || !(member.enumerable || member.get || known.includes(name))) continue;
      const value: unknown = Reflect.get(instance, name);
      entries.set(name, typeof value === "function" ? value.bind(instance) : value);
    }
  }
  return Object.fromEntries(entries);
}

function isList(known: OptionTable | readonly string[]): known is readonly string[] {
  return Array.isArray(known);
}

function namesIn(known: OptionTable | readonly string[]): readonly string[] {
  return isList(known) ? known : Object.keys(known);
}

/** Option validation for the built-in adapters. Each error names the field, its value and what was expected. */

import { InvalidOptionError } from "../api/actor/errors.ts";
import { knownOptions } from "../api/actor/known-options.ts";
import type { Secret } from "../api/mesh/agent-api.ts";
import { isRecord } from "../coordination/primitives/values.ts";
import type { BackOff } from "./back-off.ts";
import { maskLogin } from "./logging/mask-login.ts";

/** RFC 9110, 5.1 and 5.5. */
const HEADER_NAME = /^[!#$%&'*+.^_`|~\w-]+$/;
const HEADER_VALUE = /^[\t\x20-\x7e\x80-\xff]*$/;
const HOUR_MS = 3_600_000;

/** The options with which every adapter limits and repeats its requests. */
export const REQUEST_OPTIONS = [
  "timeoutMs",
  "attempts",
  "backoffMs",
  "maxBackoffMs",
  "maxResponseBytes",
] as const;

/** How an adapter repeats a request: the time limit of each attempt, their number, and the delays between them. */
export interface Retries {
  readonly timeoutMs: number;
  readonly attempts: number;
  readonly backOff: BackOff;
}

/** Reads and validates the options of one adapter, such as `http` or `llm`, field by field. */
export class KindOptions {
  readonly #field: string;
  readonly #options: Readonly<Record<string, unknown>>;

  /** `known` lists the valid option names. Throws InvalidOptionError for any other. */
  constructor(field: string, options: unknown, known: readonly string[]) {
    this.#field = field;
    this.#options = knownOptions(field, options ?? null, known) as Readonly<
      Record<string, unknown>
    >;
  }

  /** The error for an option that is not what was `expected`. */
  invalid(name: string, value: unknown, expected: string): InvalidOptionError {
    return new InvalidOptionError(`${this.#field}.${name}`, value, expected);
  }

  /** A number from `least` to `most`, defaulting to `standard`. Must be an integer unless `fractions` is set. */
  number(name: string, standard: number, least: number, most: number, fractions = false): number {
    const value = this.#options[name] ?? standard;
    const isOne = typeof value === "number" && (fractions || Number.isInteger(value));
    if (isOne && value >= least && value <= most) return value;
    const expected = `a ${fractions ? "" : "whole "}number from ${least} to ${most}`;
    throw this.invalid(name, value, expected);
  }

  /** Reads `timeoutMs`, `attempts`, `backoffMs` and `maxBackoffMs`. */
  retries(defaultTimeoutMs: number): Retries {
    return {
      timeoutMs: this.number("timeoutMs", defaultTimeoutMs, 1, HOUR_MS),
      attempts: this.number("attempts", 10, 1, 1000),
      backOff: {
        firstMs: this.number("backoffMs", 100, 1, HOUR_MS),
        mostMs: this.number("maxBackoffMs", 5_000, 1, HOUR_MS),
      },
    };
  }

  /** A boolean, false by default. */
  flag(name: string): boolean {
    const value = this.#options[name] ?? false;
    if (typeof value === "boolean") return value;
    throw this.invalid(name, value, "true or false");
  }

  /** One of `words`, the first by default. */
  oneOf<Word extends string>(name: string, words: readonly Word[]): Word {
    const value = this.#options[name] ?? words[0];
    if (words.includes(value as Word)) return value as Word;
    throw this.invalid(name, value, words.join(" or "));
  }

  /** A non-empty string; undefined if absent. */
  text(name: string): string | undefined {
    const value = this.#options[name];
    if (value === undefined || (typeof value === "string" && value !== "")) return value;
    throw this.invalid(name, value, "text that is not empty");
  }

  /** A secret, given directly or as an environment variable; undefined if absent. */
  secret(name: string): string | undefined {
    return readSecret(`${this.#field}.${name}`, this.#options[name]);
  }

  /** An http or https URL; undefined if absent. Errors do not show its login. */
  url(name: string): string | undefined {
    const given = this.#options[name];
    if (given instanceof URL) throw this.invalid(name, "a URL object", "text: use its href");
    const value = this.text(name);
    if (value === undefined || /^https?:$/.test(protocolOf(filled(value)))) return value;
    const expected =
      "an http or https URL; {address}, {sector}, {cluster}, {agent} may be used as placeholders";
    throw this.invalid(name, maskLogin(value), expected);
  }

  /** Throws InvalidOptionError if the URL `name` has a login although another option sets Authorization. */
  oneLogin(name: string, hasOtherAuthorization: boolean): void {
    const value = this.url(name);
    if (value === undefined || !hasOtherAuthorization) return;
    const { username, password } = new URL(filled(value));
    if (username === "" && password === "") return;
    const expected = "a URL without a login, because another option sets the Authorization header";
    throw this.invalid(name, maskLogin(value), expected);
  }

  /** A required http or https URL. */
  required(name: string): string {
    const value = this.url(name);
    if (value !== undefined) return value;
    throw this.invalid(name, value, "where to POST");
  }

  /** A list of names, such as capabilities. */
  names(name: string, standard: readonly string[]): readonly string[] {
    const value = this.#options[name] ?? standard;
    if (Array.isArray(value) && value.every((one) => typeof one === "string" && one !== ""))
      return value;
    throw this.invalid(name, value, "a list of names");
  }

  /** A list of http or https origins, normalized; empty by default. */
  origins(name: string): readonly string[] {
    return this.names(name, []).map((value) => {
      if (/^https?:$/.test(protocolOf(value))) return new URL(value).origin;
      const expected = "origins such as https://api.example";
      throw this.invalid(name, maskLogin(value), expected);
    });
  }

  /** HTTP headers by lower-case name, with their secrets resolved. Errors do not show their values. */
  headers(name: string): Readonly<Record<string, string>> {
    const value = this.#options[name] ?? {};
    if (!isRecord(value))
      throw this.invalid(name, Array.isArray(value) ? "a list" : typeof value, "headers by name");
    return Object.fromEntries(
      Object.entries(value).map(([header, secret]) => {
        if (!HEADER_NAME.test(header)) throw this.invalid(name, header, "valid header names");
        const field = `${this.#field}.${name}.${header}`;
        // A secret that was read from a file often ends in a line break.
        const text = readSecret(field, secret)?.trim() ?? "";
        if (HEADER_VALUE.test(text)) return [header.toLowerCase(), text];
        throw new InvalidOptionError(field, "other characters", "one line of Latin-1 text");
      }),
    );
  }

  /** A reader for a nested options object; undefined if absent. */
  within(name: string, known: readonly string[]): KindOptions | undefined {
    const value = this.#options[name];
    return value === undefined
      ? undefined
      : new KindOptions(`${this.#field}.${name}`, value, known);
  }

  /** The unvalidated value, for callers that check it themselves. */
  raw(name: string): unknown {
    return this.#options[name];
  }
}

function readSecret(field: string, value: unknown): string | undefined {
  if (value === undefined || (typeof value === "string" && value !== "")) return value;
  const { env } = (value ?? {}) as Exclude<Secret, string>;
  if (typeof env !== "string" || env === "")
    throw new InvalidOptionError(
      field,
      typeof value,
      "text, or { env: NAME } to read an environment variable",
    );
  const found = process.env[env];
  if (found) return found;
  throw new InvalidOptionError(field, `{ env: ${env} }`, "a variable that is set");
}

/** Fills in a template's placeholders, so that it parses as a URL. */
function filled(url: string): string {
  return url.replaceAll(/\{(?:address|sector|cluster|agent)\}/g, "1");
}

function protocolOf(url: string): string {
  return URL.canParse(url) ? new URL(url).protocol : "";
}

/** Copies a thrown value for the disk, a log or a model: within limits, and without its request's secrets. */
import { Stream } from "node:stream";
import { types } from "node:util";
import {
  inheritedMembersOf,
  lostGettersOf,
  valueClassProblem,
} from "../../../mailbox/values/class-members.ts";
import { leftOut, lossOf, omissionOf, withLoss } from "../../../mailbox/values/stand-ins.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { MeshError } from "../actor/errors.ts";
import { isRefusal } from "../actor/refusal.ts";
import {
  copyHeaders,
  isHeaders,
  isRequest,
  isResponse,
  responseData,
  SECRET_NAME,
  typeOf,
} from "./http-shapes.ts";
import { hasNoClass, holdsCode, isInternal } from "./live-objects.ts";
import { bareUrl, REDACTED, Redaction, SENT_DATA, sentFieldsOf, URL_FIELD } from "./redaction.ts";

/** Limits on one error with its causes. Data beyond them is left out. */
const MAX_VALUES = 10_000;
const MAX_CHARACTERS = 1_000_000;
const MAX_DEPTH = 32;
/** Characters that a text keeps even beyond the limit. */
const MIN_TEXT = 1000;

const STANDARD_FIELDS = ["name", "message", "stack", "code", "cause", "errors"];
/** An error with one of these is an HTTP client's, so its `url` is the request's. */
const HTTP_FIELDS = ["method", "status", "statusCode", "response", "requestBodyValues"];
const HEADERS_FIELD = /headers?$/i;

type Fields = Record<string, unknown>;

/** The copied properties of an error. */
export interface ErrorFields {
  /** Those that are not enumerable, and the values of its class's getters. */
  readonly hidden: Fields;
  readonly own: Fields;
}

/** Makes what takes the place of `error` in the copy. */
export type ErrorBuilder = (error: Error, fields: ErrorFields) => unknown;

/** Defines the properties of an error's copy, and returns it. */
export function withErrorFields(copy: Error, { hidden, own }: ErrorFields): Error {
  for (const [key, value] of Object.entries({ ...hidden, ...own })) {
    const enumerable = Object.hasOwn(own, key);
    Object.defineProperty(copy, key, { value, enumerable, writable: true, configurable: true });
  }
  return copy;
}

const withSameClass: ErrorBuilder = (error, fields) =>
  withErrorFields(Object.setPrototypeOf(new Error(), Object.getPrototypeOf(error)), fields);

/**
 * The copy of any thrown value. By default an error keeps its class. A property whose getter throws is undefined. Never
 * throws.
 */
export function copyThrown(thrown: unknown, build: ErrorBuilder = withSameClass): unknown {
  try {
    return new ThrownCopier(thrown, build).copy(thrown, "message");
  } catch {
    // A proxy has thrown. The message is not kept, because its secrets are unknown.
    const message = "an error was thrown that cannot be read";
    return build(new Error(message), { hidden: { message }, own: {} });
  }
}

/** A thrown value as a log or a stored failure may have it. Never throws. */
export function withoutSecrets(thrown: unknown): unknown {
  return isOwnError(thrown) || isRefusal(thrown) ? thrown : copyThrown(thrown);
}

class ThrownCopier {
  readonly #redaction: Redaction | undefined;
  readonly #build: ErrorBuilder;
  readonly #parents = new Set<object>();
  #values = MAX_VALUES;
  #characters = MAX_CHARACTERS;

  constructor(thrown: unknown, build: ErrorBuilder) {
    this.#build = build;
    this.#redaction = isOwnError(thrown) ? undefined : new Redaction(thrown);
  }

  /** Copies the value of the property `key`. */
  copy(value: unknown, key = ""): unknown {
    if (omissionOf(value) !== undefined) return value;
    if (typeof value === "function" || typeof value === "symbol") return undefined;
    if (typeof value === "string") return this.#text(value, key);
    if (typeof value !== "object" || value === null || types.isDate(value)) return value;
    if (types.isUint8Array(value)) {
      this.#characters -= value.length;
      return this.#characters > 0 ? value : undefined;
    }
    if (this.#parents.has(value) || this.#parents.size === MAX_DEPTH) return undefined;
    this.#parents.add(value);
    try {
      return this.#object(value, key);
    } catch (error) {
      if (this.#parents.size === 1) throw error;
      return leftOut(`the error's ${key || "item"} cannot be read`);
    } finally {
      this.#parents.delete(value);
    }
  }

  #text(text: string, key: string): string {
    // Programs branch on the name and the code, which a weak password could equal.
    const isExact = this.#redaction === undefined || key === "name" || key === "code";
    const isMessage = key === "message" || key === "stack";
    const clean = isExact ? text : this.#redaction[isMessage ? "message" : "data"](text);
    const kept = clean.slice(0, Math.max(MIN_TEXT, this.#characters));
    this.#characters -= kept.length;
    return kept;
  }

  #object(value: object, key: string): unknown {
    const fits = (): boolean => this.#values-- > 0;
    if (Array.isArray(value)) return value.filter(fits).map((each) => this.copy(each));
    if (value instanceof Set) return new Set([...value].filter(fits).map((it) => this.copy(it)));
    if (value instanceof Map)
      return new Map([...value].filter(fits).map(([k, v]) => [this.copy(k), this.copy(v)]));
    if (value instanceof Error) return this.#error(value);
    if (this.#redaction === undefined) return this.#record(value, key);
    if (typeOf(value) === "URL") return bareUrl(String(value));
    if (isHeaders(value)) return copyHeaders(value, (name, each) => this.#header(name, each));
    if (HEADERS_FIELD.test(key)) return this.#fields(value, (name, it) => this.#header(name, it));
    if (isRequest(key, value)) return this.#request(value);
    if (value instanceof Stream && !isResponse(value)) return REDACTED;
    return this.#record(isResponse(value) ? withBareUrl(responseData(value)) : value, key);
  }

  #header(name: string, value: unknown): unknown {
    if (!SECRET_NAME.test(name)) return this.copy(value);
    return Array.isArray(value) ? value.map(() => REDACTED) : REDACTED;
  }

  #record(value: object, key: string): unknown {
    const problem = valueClassProblem(value);
    if (problem !== undefined) return leftOut(`the error's ${key || "item"} ${problem}`);
    const isLive = !hasNoClass(value) && holdsCode(value);
    const copy = this.#fields(value, (name, each) =>
      (isLive && isInternal(name, each)) || isModelData(value, name)
        ? REDACTED
        : this.copy(each, name),
    );
    const members = lostGettersOf(value);
    const loss = lossOf(value) ?? (members && { members, isPassedOn: true });
    return loss === undefined ? copy : withLoss(copy, loss);
  }

  /** A request keeps its method, its bare URL and its settings. An object of the program may have the same shape. */
  #request(request: object): Fields {
    if (!hasNoClass(request)) {
      const url = read(request, "url") ?? read(request, "path");
      const method = this.copy(read(request, "method"));
      return { method, url: url && bareUrl(String(url)), headers: REDACTED, body: REDACTED };
    }
    return this.#fields(request, (name, value) => {
      if (value === undefined || value === null || typeof value === "function") return undefined;
      if (omissionOf(value) !== undefined) return value;
      if (HEADERS_FIELD.test(name) && typeof value === "object")
        return this.#fields(value, () => REDACTED);
      if (SENT_DATA.includes(name) || SECRET_NAME.test(name) || HEADERS_FIELD.test(name))
        return REDACTED;
      if (URL_FIELD.test(name)) return bareUrl(String(value));
      if (typeof value !== "object" || value instanceof Date) return this.copy(value, name);
      // An agent has the keys of its certificates.
      return hasNoClass(value) ? this.copy(value, name) : REDACTED;
    });
  }

  #error(error: Error): unknown {
    const own = Object.keys(error);
    const others = [...Object.getOwnPropertyNames(error), ...inheritedMembersOf(error).getters];
    const hidden = [...new Set([...STANDARD_FIELDS, ...others])].filter(
      (key) => key in error && !own.includes(key),
    );
    const sent = sentFieldsOf(error);
    const isHttp = HTTP_FIELDS.some((key) => key in error);
    const request = read(error, "request");
    const hasRequest = typeof request === "object" && typeOf(Object(request)) === "Request";
    const field = (key: string, value: unknown): unknown => {
      if (this.#redaction === undefined || value === undefined) return this.copy(value, key);
      if (sent.includes(key)) return REDACTED;
      if (isHttp && URL_FIELD.test(key) && typeof value === "string") return bareUrl(value);
      // ky's options have the body, but no headers.
      if (key === "options" && hasRequest) return this.#request(Object(value));
      return this.copy(value, key);
    };
    // The standard fields come first, so that the limits never drop them.
    const fields = {
      hidden: this.#fields(error, field, hidden),
      own: this.#fields(error, field, own),
    };
    return this.#build(error, fields);
  }

  #fields(
    value: object,
    convert: (key: string, value: unknown) => unknown,
    keys: readonly string[] = Object.keys(value),
  ): Fields {
    const kept = keys.filter(() => this.#values-- > 0);
    return Object.fromEntries(kept.map((key) => [key, convert(key, read(value, key))]));
  }
}

/** Whether it is the mesh's own error or a refusal. Those have no request, and a refusal is meant for the caller as it is. */
export function isOwnError(thrown: unknown): boolean {
  return omissionOf(thrown) === undefined && thrown instanceof MeshError && !("cause" in thrown);
}

/** An item of Sequelize's ValidationError has the whole row that was to be written, and the refused value. */
function isModelData(item: object, key: string): boolean {
  if (!Object.hasOwn(item, "validatorKey")) return false;
  return key === "instance" || (key === "value" && SECRET_NAME.test(String(read(item, "path"))));
}

function withBareUrl(response: Fields): Fields {
  if (Object.keys(response).includes("url")) response.url = bareUrl(String(response.url));
  return response;
}

function read(value: object, key: string): unknown {
  return attempt(() => Reflect.get(value, key));
}

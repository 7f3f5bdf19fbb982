/** Recognizes the requests and responses that HTTP clients attach to their results and errors, without importing any. */
import { Stream } from "node:stream";
import { inheritedMembersOf } from "../../../mailbox/values/class-members.ts";
import { withLoss } from "../../../mailbox/values/stand-ins.ts";

/** Names of headers, parameters and fields whose values are credentials. */
export const SECRET_NAME: RegExp =
  /authorization|(?:^|[-_])auth$|cookie|(?:api|access|private|subscription)[-_]?key|token$|secret|passw|passphrase|^(?:pwd|pass|sig|cv[cv])$|signature|credential|session[-_]?id|card[-_]?number/i;

const REQUEST_KEY = /^_?(?:config|req|request|options|init|request(?:Options|Config|Init))$/;
const RESPONSE_DATA = [
  ...["status", "statusText", "statusCode", "statusMessage", "ok", "redirected", "type"],
  ...["url", "headers"],
];
/** got and superagent have read the body when they return. */
const READ_BODY = ["body", "text"];
const UNREAD =
  "belongs to an HTTP response, of which only the status and headers are kept; read the body inside the step, as in (await fetch(url)).json()";

/** The built-in type of an object, or its `Symbol.toStringTag`. */
export function typeOf(value: object): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** Whether `value`, the property `key` of a result or an error, is a request or the settings for one. */
export function isRequest(key: unknown, value: object): boolean {
  if (value instanceof Error || Array.isArray(value) || isResponse(value)) return false;
  if (typeOf(value) === "Request") return true;
  const isNamedSo = typeof key === "string" && REQUEST_KEY.test(key);
  if (isNamedSo && (value instanceof Stream || "_header" in value)) return true;
  if (!("headers" in value) || "status" in value || "statusCode" in value) return false;
  // A list of headers is more likely a table's.
  const headers = Object.getOwnPropertyDescriptor(value, "headers")?.value;
  return !Array.isArray(headers) && (isNamedSo || "method" in value);
}

/** Whether it is a response of `fetch` or of Node's streams. That of axios is a plain object. */
export function isResponse(value: object): boolean {
  if (typeOf(value) === "Response") return true;
  const isLive = value instanceof Stream || "req" in value;
  return isLive && "headers" in value && typeof ownValue(value, "statusCode") === "number";
}

function ownValue(value: object, key: string): unknown {
  return Object.getOwnPropertyDescriptor(value, key)?.value;
}

/** The data of a response, with stand-ins for its connection, its request and a body that was not read. */
export function responseData(response: object): Record<string, unknown> {
  const kept = typeOf(response) === "Response" ? RESPONSE_DATA : [...RESPONSE_DATA, ...READ_BODY];
  const entries = kept.map((key) => [key, Reflect.get(response, key)]);
  const data = Object.fromEntries(entries.filter(([, value]) => value !== undefined));
  const { getters, methods } = inheritedMembersOf(response);
  const lost = [...Object.keys(response), ...getters, ...methods].filter(
    (name) => !name.startsWith("_"),
  );
  const members = Object.fromEntries(lost.map((name) => [name, UNREAD]));
  return withLoss(data, { members, isPassedOn: true });
}

/** Whether it is the `Headers` of any implementation of `fetch`, or of axios. */
export function isHeaders(value: object): value is Iterable<[string, unknown]> {
  return /^(?:Axios)?Headers$/.test(typeOf(value)) && Symbol.iterator in value;
}

/**
 * Copies headers into Node's `Headers`, each value through `convert`. Those that are also properties, as in axios, stay
 * properties.
 */
export function copyHeaders(
  headers: Iterable<[string, unknown]>,
  convert: (name: string, value: unknown) => unknown = (_, value) => value,
): Headers {
  const copy = new Headers();
  for (const [name, value] of headers) {
    for (const each of [convert(name, value) ?? []].flat()) {
      const text = String(each);
      // `Headers` would throw for it.
      if (/^[\w!#$%&'*+.^`|~-]+$/.test(name) && /^[\t -\xff]*$/.test(text)) copy.append(name, text);
    }
  }
  for (const [name, value] of Object.entries(headers))
    if (!(name in copy)) Reflect.set(copy, name, convert(name, value));
  return copy;
}

/**
 * What a model gets of a tool's result. A tool that has returned has succeeded, and an error would make the model call it
 * again. So a note takes the place of each part that JSON cannot carry, or that may have credentials.
 */
import { Stream } from "node:stream";
import { types } from "node:util";
import { omissionOf } from "../../../mailbox/values/stand-ins.ts";
import { thrownMessage } from "../actor/error-details.ts";
import { copyThrown } from "./error-copy.ts";
import {
  isHeaders,
  isRequest,
  isResponse,
  responseData,
  SECRET_NAME,
  typeOf,
} from "./http-shapes.ts";
import { hasNoClass, holdsCode, isInternal, isPlainData } from "./live-objects.ts";
import { bareUrl, REDACTED } from "./redaction.ts";

const MAX_DEPTH = 200;
const LEFT_OUT = "[left out]";
const UNREAD_BODY = "[left out: the tool has not read the body]";

/** Converts a value before it is written, as the replacer of `JSON.stringify` does. */
type Replacer = (key: string, value: unknown) => unknown;

/** The JSON of a tool's result; undefined where `JSON.stringify` gives that. Never throws for a part of the result. */
export function toolResultJson(
  result: unknown,
  replace: Replacer = (_, value) => value,
): string | undefined {
  const parents = new Set<unknown>();
  const member = (holder: object, key: string): unknown => {
    let value: unknown;
    try {
      value = Reflect.get(holder, key);
      if (typeof value === "bigint") return String(value);
      if (omissionOf(value) !== undefined) return LEFT_OUT;
      if (typeof value !== "object" || value === null) return value;
      if (parents.has(value) || parents.size === MAX_DEPTH) return LEFT_OUT;
    } catch (error) {
      return unreadable(error);
    }
    parents.add(value);
    try {
      return copy(replace(key, shownOf(key, value)));
    } catch (error) {
      return unreadable(error);
    } finally {
      parents.delete(value);
    }
  };
  const copy = (value: unknown): unknown => {
    if (typeof value === "bigint") return String(value);
    if (typeof value !== "object" || value === null || types.isBoxedPrimitive(value)) return value;
    if (Array.isArray(value)) return Array.from(value, (_, i) => member(value, String(i)));
    return Object.fromEntries(Object.keys(value).map((key) => [key, member(value, key)]));
  };
  return JSON.stringify(member({ "": result }, ""));
}

function unreadable(error: unknown): string {
  return `[left out: ${thrownMessage(copyThrown(error), 200)}]`;
}

/** What is written for an object, before its members are converted. */
function shownOf(key: string, value: object): unknown {
  if (isRequest(key, value) && !isPlainData(value)) return LEFT_OUT;
  if (value instanceof Error) return jsonOf(copyThrown(value) as object, key);
  if (isHeaders(value)) return withoutCookies(value);
  if (isResponse(value)) {
    const { url, headers, ...data } = { ...responseData(value) };
    return {
      ...(typeOf(value) === "Response" && { body: UNREAD_BODY }),
      ...data,
      url: url && bareUrl(String(url)),
      headers: isHeaders(Object(headers))
        ? headers
        : withoutCookies(Object.entries(Object(headers))),
    };
  }
  if (value instanceof Stream) return LEFT_OUT;
  if (hasNoClass(value) || "toJSON" in value || !holdsCode(value)) return jsonOf(value, key);
  return Object.fromEntries(Object.entries(value).filter((entry) => !isInternal(...entry)));
}

function jsonOf(value: { readonly toJSON?: unknown }, key: string): unknown {
  return typeof value.toJSON === "function" ? value.toJSON(key) : value;
}

function withoutCookies(headers: Iterable<[string, unknown]>): object {
  return Object.fromEntries(
    Array.from(headers, ([name, value]) => [name, SECRET_NAME.test(name) ? REDACTED : value]),
  );
}

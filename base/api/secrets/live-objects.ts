/** Tells data from the working objects of libraries, such as clients and connections, which hold credentials. */
import { Stream } from "node:stream";
import { valueClassProblem } from "../../../mailbox/values/class-members.ts";
import { omissionOf } from "../../../mailbox/values/stand-ins.ts";
import { SECRET_NAME } from "./http-shapes.ts";

/** Maximum objects that one check visits. */
const MAX_VISITS = 2000;
const INTERNAL_NAME = /^_(?!id$)|^(?:config|options|opts|settings|defaults)$|^connection|^key$/i;
const URL_LOGIN = /:\/\/[^\s/?#]{1,2000}@/;

/** Whether it is an array, or an object without a class. */
export function hasNoClass(value: object): boolean {
  const prototype = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === null || prototype === Object.prototype;
}

/** Whether a function or a stream is among the properties of `value`, at any depth. */
export function holdsCode(value: unknown): boolean {
  return holds(value, (part) => part instanceof Stream);
}

/** Whether `value` has only what a program writes as literals, and dates. */
export function isPlainData(value: unknown): boolean {
  return !holds(value, (part) => !hasNoClass(part) && !(part instanceof Date));
}

/** Whether a property of a client, connection or other instance that {@link holdsCode} may have its credentials. */
export function isInternal(key: string, value: unknown): boolean {
  if (INTERNAL_NAME.test(key) || SECRET_NAME.test(key)) return true;
  return typeof value === "string" ? URL_LOGIN.test(value) : holdsCode(value);
}

/** Searches breadth first for a function, or an object that `matches`. */
function holds(root: unknown, matches: (part: object) => boolean): boolean {
  const parts = new Set([root]);
  for (const part of parts) {
    if (typeof part !== "object" || part === null) return typeof part === "function";
    if (omissionOf(part) !== undefined) continue;
    if (matches(part)) return true;
    if (ArrayBuffer.isView(part) || valueClassProblem(part) !== undefined) continue;
    // Descriptors, so that no getter runs.
    for (const key of Object.keys(part)) {
      const value: unknown = Object.getOwnPropertyDescriptor(part, key)?.value;
      if (typeof value === "function" && omissionOf(value) === undefined) return true;
      if (typeof value === "object" && value !== null && parts.size < MAX_VISITS) parts.add(value);
    }
  }
  return false;
}

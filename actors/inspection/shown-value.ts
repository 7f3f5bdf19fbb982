/** Reads a state as `inspect` shows it, without calling its getters. */
import { inspect, types } from "node:util";

/** What `inspect` prints in place of a value. A class hides its secrets this way. Throws what that class's method throws. */
export function shownValue(value: unknown): unknown {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value;
  // Like `inspect`, it runs no trap of a proxy for this.
  if (types.isProxy(value)) return value;
  const custom: unknown = Reflect.get(value, inspect.custom);
  if (typeof custom !== "function") return value;
  const options = { ...inspect.defaultOptions, stylize: (text: string) => text };
  return custom.call(value, options.depth, options, inspect);
}

/** The value of a property that `inspect` shows, or an array's length. Undefined for a getter. */
export function shownProperty(owner: object, key: string): { readonly value: unknown } | undefined {
  const property = Object.getOwnPropertyDescriptor(owner, key);
  if (property === undefined || !("value" in property)) return undefined;
  return property.enumerable || Array.isArray(owner) ? (property as { value: unknown }) : undefined;
}

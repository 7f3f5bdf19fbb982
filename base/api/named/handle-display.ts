/** Makes handles safe to log, serialize and inspect, although any method of theirs may be an action. */

const HANDLE = Symbol.for("mesh-30k.handle");
const INSPECT = Symbol.for("nodejs.util.inspect.custom");

/** Names that the language and its tools call on any object, and that a handle of unknown actions must not forward. */
export const NOT_ACTIONS: readonly string[] = [
  "then",
  "toJSON",
  "constructor",
  "__proto__",
  "asymmetricMatch",
];

/**
 * Makes `target` display as `nameOf(handle)`. `callToJson` calls an action that is itself named `toJSON`. That action
 * runs only when its result is awaited, which no serializer does.
 */
export function displayAs<Handle extends object>(
  target: Handle,
  nameOf: (handle: Handle) => string,
  callToJson?: (handle: Handle, args: unknown[]) => unknown,
): Handle {
  function toJSON(this: Handle, ...args: unknown[]): unknown {
    if (callToJson === undefined) return nameOf(this);
    let result: Promise<unknown> | undefined;
    const call = (): Promise<unknown> => (result ??= (async () => callToJson(this, args))());
    const lazy = (method: "then" | "catch" | "finally") => ({
      value: (...handlers: unknown[]) => Reflect.apply(call()[method], call(), handlers),
    });
    const members = Object.fromEntries(
      (["then", "catch", "finally"] as const).map((method) => [method, lazy(method)]),
    );
    return Object.defineProperties(Object(nameOf(this)), members);
  }
  function toText(this: Handle): string {
    return nameOf(this);
  }
  function inspect(this: Handle): string {
    return `AgentHandle(${JSON.stringify(nameOf(this))})`;
  }
  return Object.defineProperties(target, {
    toJSON: { value: toJSON, configurable: true, enumerable: false },
    [Symbol.toPrimitive]: { value: toText },
    [INSPECT]: { value: inspect },
    [HANDLE]: { value: true },
  });
}

/**
 * The class of handles that have no class of their own. As a plain object, a handle in a state would silently be stored
 * as `{}`.
 */
export class AnonymousHandle {}

/** Whether a value is a handle of `get`, `all` or `delegate`. */
export function isHandle(value: object): boolean {
  return Reflect.get(value, HANDLE) === true;
}

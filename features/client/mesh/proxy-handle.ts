import { displayAs, NOT_ACTIONS } from "../../../base/api/named/handle-display.ts";

/** An object with a method for any action: only the server knows which exist. */
export function proxyHandle(
  name: string,
  invoke: (action: string, args: unknown[]) => unknown,
): never {
  let display: object | undefined;
  const get = (_: object, action: string | symbol): unknown => {
    if (typeof action === "string" && !NOT_ACTIONS.includes(action))
      return (...args: unknown[]) => invoke(action, args);
    // Made on demand, because it costs more than a call.
    display ??= displayAs(
      {},
      () => name,
      (_, args) => invoke("toJSON", args),
    );
    return Reflect.get(display, action);
  };
  return new Proxy({ [Symbol.toStringTag]: name }, { get }) as never;
}

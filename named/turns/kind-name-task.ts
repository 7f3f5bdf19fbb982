/** Explains the mistake `ctx.delegate("kind").action()`. A string is a task there, unlike in `mesh.any`. */
import { MeshError } from "../../api/actor/errors.ts";
import type { KindOutline } from "../../api/named/named-agents.ts";

/** The result of a task that is also a kind's name. Calling an action on it throws MESH_INVALID_OPTION. */
export function explainingActions(result: Promise<unknown>, kind: KindOutline): Promise<unknown> {
  const { name, remote, actions } = kind;

  function refuse(action: string): never {
    // Nothing awaits the result any more, and its error would only distract from this one.
    result.catch(() => {});
    const fix = remote
      ? `ctx.delegate(["${name}", "${action}", ...args], { to: "${name}:*" })`
      : `ctx.delegate(${name}).${action}(...args), with the kind's definition`;
    const text = `ctx.delegate("${name}") takes the string as a task, not as a kind; write ${fix}`;
    throw new MeshError("MESH_INVALID_OPTION", text);
  }

  const isAction = (key: string): boolean =>
    remote ? key !== "toJSON" : Object.hasOwn(actions, key);
  const prototype = new Proxy(Promise.prototype, {
    get: (target, key, receiver) =>
      typeof key === "string" && !(key in target) && isAction(key)
        ? () => refuse(key)
        : Reflect.get(target, key, receiver),
  });
  return Object.setPrototypeOf(result, prototype);
}

import type { Behavior } from "../../base/api/actor/behavior.ts";
import { memberNames } from "../../base/api/actor/behavior-check.ts";

/** A behavior with another `receive`, for `ctx.become`. It keeps the hooks that an instance has from its class. */
export function withReceive(behavior: Behavior, receive: Behavior["receive"]): Behavior {
  if (Object.getPrototypeOf(behavior) === Object.prototype) return { ...behavior, receive };
  const members = Array.from(memberNames(behavior), (name) => {
    const member: unknown = Reflect.get(behavior, name);
    return [name, typeof member === "function" ? member.bind(behavior) : member];
  });
  return { ...Object.fromEntries(members), receive };
}

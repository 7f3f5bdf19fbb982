/** Keeps the field `chat` when a user's code assigns `ctx.state`, because the chat's rows are useless without it. */
import type { ThreadContext } from "./thread.ts";

/** The members of an action's object that may change the state. */
const WRITING_MEMBERS = ["run", "prepare", "act"];

/** The same `ctx`, in which assigning `state` replaces only the chat's own fields. */
export function keepingChat(ctx: ThreadContext): ThreadContext {
  return new Proxy(ctx, {
    get(_, name) {
      const member = Reflect.get(ctx, name);
      return typeof member === "function" ? member.bind(ctx) : member;
    },
    set(_, name, value) {
      const keeps = name === "state" && value?.chat === undefined;
      return Reflect.set(ctx, name, keeps ? { ...value, chat: ctx.state.chat } : value);
    },
  });
}

/** A further action of a chat, in any form, that gets such a `ctx`. `defineKind` reports one that is invalid. */
export function actionKeepingChat(action: unknown): unknown {
  if (typeof action === "function")
    // A proxy, so that a generator function is still recognized as one.
    return new Proxy(action, {
      apply: (run, self, [ctx, ...args]) => Reflect.apply(run, self, [keepingChat(ctx), ...args]),
      get: (run, name) => (name === "toString" ? () => String(run) : Reflect.get(run, name)),
    });
  if (typeof action !== "object" || action === null) return action;
  const members = Object.entries(action).map(([name, member]) => [
    name,
    WRITING_MEMBERS.includes(name) ? actionKeepingChat(member) : member,
  ]);
  return Object.fromEntries(members);
}

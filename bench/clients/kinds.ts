import { defineKind, event, type Kind } from "../../index.ts";

export const room: Kind = defineKind({
  state: () => ({ count: 0 }),
  events: { line: event<unknown>() },
  actions: {
    say: (ctx, line: unknown) => ctx.emit("line", line),
    add: (ctx) => ++ctx.state.count,
  },
});

/** Its state has a list, and each event comes with a change of it, so that a rule is asked for every subscriber. */
function boardKind(allow?: Kind<{ teams: string[] }>["allow"]): Kind {
  return defineKind({
    state: () => ({ count: 0, teams: ["red", "green", "blue"] }),
    events: { line: event<unknown>() },
    ...(allow && { allow }),
    actions: {
      say(ctx, line: unknown) {
        ctx.state.count++;
        ctx.emit("line", line);
      },
      add: (ctx) => ++ctx.state.count,
    },
  });
}

export const open: Kind = boardKind();
export const guarded: Kind = boardKind((ctx) => ctx.state.teams.includes(ctx.caller.user.team));

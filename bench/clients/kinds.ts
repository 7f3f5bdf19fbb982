import { defineKind, event, type Kind } from "../../index.ts";

export const room: Kind = defineKind({
  state: () => ({ count: 0 }),
  events: { line: event<unknown>() },
  actions: {
    say: (ctx, line: unknown) => ctx.emit("line", line),
  },
});

/** A state of 400 kB. `say` changes one card. */
export const cards: Kind = defineKind({
  state: () => ({
    cards: Array.from({ length: 1400 }, (_, id) => ({
      id,
      title: `Card ${id}`,
      text: `${id} `.padEnd(240, "word "),
      column: "todo",
    })),
    round: -1,
  }),
  actions: {
    all: { read: (ctx) => ctx.state },
    say(ctx, { round, text }: { round: number; text: string }) {
      ctx.state.round = round;
      ctx.state.cards[(round * 97) % 1400].text = text;
    },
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

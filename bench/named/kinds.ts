import { defineKind, type Kind, type KindContext } from "../../index.ts";
import { type SampleState, STATES } from "./states.ts";

const ONE_WAY = { oneWay: true } as const;

interface Count {
  count: number;
}

/** The smallest state that a call can change. */
export const counter: Kind<Count, { add(ctx: KindContext<Count>, amount: number): number }> =
  defineKind({
    state: () => ({ count: 0 }),
    actions: {
      add(ctx: KindContext<Count>, amount: number) {
        ctx.state.count += amount;
        return ctx.state.count;
      },
    },
  });

interface Note {
  text: string;
}

/** A state of any length. */
export const note: Kind<Note, { write(ctx: KindContext<Note>, text: string): number }> = defineKind(
  {
    state: () => ({ text: "" }),
    actions: {
      write(ctx: KindContext<Note>, text: string) {
        ctx.state.text = text;
        return text.length;
      },
    },
  },
);

interface Unit {
  name: string;
  x: number;
  y: number;
  moves: number;
  /** When a token last ended here, on the process's clock; 0 until then. */
  doneMs: number;
}

type UnitActions = {
  /** Returns the number of moves so far. */
  move(ctx: KindContext<Unit>): number;
  /** Passes a token on round a ring of `ring` units, `left` more times. */
  pass(ctx: KindContext<Unit>, left: number, ring: number): void;
  look(ctx: KindContext<Unit>): Unit;
};

/** A piece of a game, with a small state that `move` and `pass` change. */
export const unit: Kind<Unit, UnitActions> = defineKind({
  state: (): Unit => ({ name: "scout", x: 0.5, y: 0.5, moves: 0, doneMs: 0 }),
  actions: {
    move({ state }: KindContext<Unit>): number {
      state.x += 0.125;
      return ++state.moves;
    },
    pass(ctx: KindContext<Unit>, left: number, ring: number): void {
      ctx.state.moves++;
      if (left === 0) ctx.state.doneMs = performance.timeOrigin + performance.now();
      else ctx.get(unit, String((Number(ctx.key) + 1) % ring), ONE_WAY).pass(left - 1, ring);
    },
    look: ({ state }: KindContext<Unit>): Unit => state,
  },
});

type Sample = Kind<object, { change(ctx: KindContext<object>): number }>;

function kindOf({ make, change }: SampleState): Sample {
  const actions = { change: (ctx: KindContext<object>): number => change(ctx.state as never) };
  return defineKind({ state: make, actions });
}

/** The kinds of {@link STATES}. */
export const board: Sample = kindOf(STATES.board);
export const bigBoard: Sample = kindOf(STATES.bigBoard);
export const chat: Sample = kindOf(STATES.chat);

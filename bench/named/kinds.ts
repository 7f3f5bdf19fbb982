import { defineKind, type Kind, type KindContext } from "../../index.ts";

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
}

type UnitActions = {
  /** Returns the number of moves so far. */
  move(ctx: KindContext<Unit>): number;
  look(ctx: KindContext<Unit>): Unit;
};

/** A piece of a game, with a small state that `move` changes. */
export const unit: Kind<Unit, UnitActions> = defineKind({
  state: (): Unit => ({ name: "scout", x: 0.5, y: 0.5, moves: 0 }),
  actions: {
    move({ state }: KindContext<Unit>): number {
      state.x += 0.125;
      return ++state.moves;
    },
    look: ({ state }: KindContext<Unit>): Unit => state,
  },
});

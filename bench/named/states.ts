/** States of the size and shape that applications have, and an ordinary change of each. */

/** Its change returns the number of changes so far. */
export interface SampleState<State = never> {
  make(): object;
  change(state: State): number;
}

function board(size: number): SampleState<{ count: number; cards: { votes: number }[] }> {
  const card = (id: number): object => ({
    id,
    title: `card ${id}`,
    done: false,
    tags: ["a", "b"],
    votes: 0,
    text: "some words of a card, é",
  });
  return {
    make: () => ({ count: 0, cards: Array.from({ length: size }, (_, id) => card(id)) }),
    change(state) {
      state.cards[state.count % size].votes++;
      return ++state.count;
    },
  };
}

function line(n: number): object {
  return { n, role: n % 2 ? "user" : "assistant", text: `line ${n} `.padEnd(200, "of a talk ") };
}

const chat: SampleState<{ count: number; lines: object[] }> = {
  make: () => ({ count: 0, lines: Array.from({ length: 100 }, (_, n) => line(n)) }),
  change(state) {
    state.lines.shift();
    state.lines.push(line(100 + state.count));
    return ++state.count;
  },
};

/** The name of a sample, and of the kind that has it. */
export type StateName = "board" | "bigBoard" | "chat";

/** One number changes in 8 kB and in 40 kB, and a window of 100 lines, 23 kB, moves on. */
export const STATES: Record<StateName, SampleState> = {
  board: board(100),
  bigBoard: board(500),
  chat,
};

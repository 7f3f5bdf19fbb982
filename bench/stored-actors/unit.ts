/** The stored object that every contestant serves. The peers' programs import a copy of the compiled file. */

/** A counter, alone or inside a board of 100 cards, 8 kB. */
export type UnitKind = "counter" | "board";

/** The state of one object. */
export interface Unit {
  count: number;
  cards: { id: string; title: string; done: boolean; votes: number }[];
}

const CARDS = 100;

/** The state of a new object. */
export function makeUnit(kind: UnitKind): Unit {
  const cards = Array.from({ length: kind === "board" ? CARDS : 0 }, (_, number) => ({
    id: `card-${number}`,
    title: `Something to do, number ${number}`,
    done: false,
    votes: 0,
  }));
  return { count: 0, cards };
}

/** Changes the state, and returns the number of changes so far. */
export function changeUnit(unit: Unit): number {
  if (unit.cards.length > 0) unit.cards[unit.count % CARDS].votes++;
  return ++unit.count;
}

// Random changes of random states. They depend only on a seed and the state, so a model can repeat them.
import { createHash } from "node:crypto";
import { seededRandom } from "../../dist/base/platform/clock.js";
import { defineKind, table } from "../../dist/index.js";

const MODULE_OBJECT = { of: "the module", list: [1, { two: 2 }] };
const PRIMITIVES = [0, -0, 1, 1.5, Number.NaN, "", "é\ud800", true, null, undefined, 2n ** 70n];
const KEYS = ["a", "b", "c", "0", "7", "12", "constructor", "long key"];

export const card = (id) => ({ id, title: `card ${id}`, tags: ["a", "b"], votes: 0 });
export const firstState = (cards) => ({ cards: Array.from({ length: cards }, (_, i) => card(i)) });

/** Every object of a state once, with the outer ones first. */
function objectsOf(state) {
  const found = new Set([state]);
  for (const each of found)
    if (!ArrayBuffer.isView(each))
      for (const inner of each instanceof Map ? each.values() : Object.values(each))
        if (typeof inner === "object" && inner !== null) found.add(inner);
  return [...found];
}

/** Changes a state in place. With `isOdd`, it may leave one that is no tree. */
export function change(state, seed, isOdd) {
  const generator = seededRandom(seed);
  const below = (count) => Math.floor(generator.next() * count);
  const pick = (items) => items[below(items.length)];
  const value = (depth = 0) =>
    pick([
      () => pick(PRIMITIVES),
      () => below(3),
      () => card(below(1000)),
      () => Array.from({ length: below(depth > 1 ? 1 : 5) }, () => value(depth + 1)),
      () => new Map([[pick([1, "1", -0, null]), depth > 1 ? 0 : value(depth + 1)]]),
      () => new Set([below(3), "x"]),
      () => new Date(below(1e9)),
      () => pick([Buffer.from([1, 2]), new Uint8Array(3), new Float32Array(2)]),
    ])();
  const take = (list) => list.splice(below(list.length), 1 + below(2));
  const lists = [
    (list) => list.push(value()),
    (list) => list.unshift(value()),
    (list) => list.splice(below(list.length), 0, value(), value()),
    (list) => list.shift(),
    (list) => list.push(...take(list)),
    (list) => list.reverse(),
    (list) => take(list),
    (list) => (list[below(list.length)] = value()),
    (list) => list.splice(0, list.length, ...list.map((item) => structuredClone(item))),
  ];
  const objects = [
    (object) => (object[pick(KEYS)] = value()),
    (object) => (object.votes = below(2)),
    (object) => object === state || delete object[pick(Object.keys(object))],
    (object) => {
      const key = pick(Object.keys(object));
      const moved = object[key];
      delete object[key];
      object[key] = Array.isArray(moved) ? moved.filter(() => below(20) > 0) : moved;
    },
    (object) => (object[pick(KEYS)] = take(state.cards)),
  ];
  for (let left = below(4); left > 0; left--) {
    const all = objectsOf(state);
    const odd = all.filter((each) => Object.getPrototypeOf(each) !== Object.prototype);
    const target = pick([state, state.cards, pick(all), pick(all), pick(odd), odd.at(-1)]);
    if (Array.isArray(target)) pick(lists)(target);
    else if (target instanceof Map)
      below(3) ? target.set(pick(KEYS), value()) : target.delete(pick([...target.keys()]));
    else if (target instanceof Set) target.delete("x") ? target.add(below(5)) : target.add("x");
    else if (target instanceof Date) target.setTime(below(1e9));
    else if (ArrayBuffer.isView(target)) target[0] = below(3);
    else pick(objects)(target);
  }
  while (state.cards.length < 10) state.cards.push(card(below(1000)));
  if (below(3) === 0) delete state.odd;
  if (!isOdd) return;
  state.odd = pick([
    () => pick(objectsOf(state)),
    () => MODULE_OBJECT,
    () => [MODULE_OBJECT, MODULE_OBJECT],
    () => new Set([{}]),
    () => new Map([[{}, 1]]),
    () => /odd/g,
    () => new Array(2),
    () => Object.assign([1], { extra: 2 }),
    () => JSON.parse('{"__proto__": 1}'),
  ])();
}

/** A text that differs for states that differ in any way, also in the order of keys or in what they share. */
function describe(value, met = new Map()) {
  if (typeof value !== "object" || value === null)
    return Object.is(value, -0) ? "-0" : `${typeof value} ${JSON.stringify(String(value))}`;
  if (met.has(value)) return `#${met.get(value)}`;
  met.set(value, met.size);
  const type = Object.getPrototypeOf(value).constructor.name;
  if (value instanceof Date || value instanceof RegExp) return `${type} ${+value || value}`;
  const entries =
    value instanceof Map || value instanceof Set ? value.entries() : Object.entries(value);
  const texts = [...entries].flat().map((each) => describe(each, met));
  return `${type}${Array.isArray(value) ? value.length : ""}(${texts})`;
}

export const digestOf = (state) => createHash("sha1").update(describe(state)).digest("hex");

export const board = defineKind({
  state: (key) => firstState(Number(key)),
  idleMs: 20_000,
  tables: { notes: table() },
  index: ({ cards }) => ({ size: cards.length }),
  actions: {
    async change(ctx, seed, isOdd, how) {
      const before = digestOf(ctx.state);
      change(ctx.state, seed, isOdd);
      if (how === "rows") ctx.tables.notes.set("seed", seed);
      if (how === "step") await ctx.step("wait", () => ctx.sleep(10));
      if (how === "schedule") ctx.schedule.after(60_000, "look");
      if (how === "throw") throw new Error("refused");
      if (how === "function") ctx.state.cards.push(() => {});
      return before;
    },
    async *changes(ctx, seeds) {
      const { state } = ctx;
      for (const seed of seeds) yield change(state, seed, false);
    },
    vote: (ctx, i) => ++ctx.state.cards[i].votes,
    note: (ctx, seed) => void ctx.tables.notes.set("seed", seed),
    destroy: (ctx) => ctx.destroy(),
    look: (ctx) => digestOf(ctx.state),
    read: { read: (ctx) => digestOf(ctx.state) },
    votes: { read: (ctx) => ctx.state.cards.reduce((sum, { votes }) => sum + votes, 0) },
  },
});

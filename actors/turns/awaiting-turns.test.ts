import { expect, test } from "vitest";
import type { AgentCell } from "../cell/cell.ts";
import { AwaitingTurns } from "./awaiting-turns.ts";

const cell = (name: string): AgentCell => ({ name }) as unknown as AgentCell;

function recorded(): { suspensions: AwaitingTurns; heard: unknown[][] } {
  const heard: unknown[][] = [];
  const suspensions = new AwaitingTurns((who, slot, value, error) => {
    heard.push([(who as unknown as { name: string }).name, slot, value ?? String(error)]);
  });
  return { suspensions, heard };
}

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test("a reused wait object resumes the turn that is waiting now", async () => {
  const { suspensions, heard } = recorded();
  suspensions.begin(cell("one"), 1, Promise.resolve("first"));
  await settled();
  suspensions.begin(cell("two"), 2, Promise.reject(new Error("second")));
  suspensions.begin(cell("three"), 3, Promise.resolve("third"));
  await settled();
  expect(heard.sort()).toEqual([
    ["one", 1, "first"],
    ["three", 3, "third"],
    ["two", 2, "Error: second"],
  ]);
});

test("a thenable that settles twice, or a promise with an overridden `then`, resumes no turn twice", async () => {
  const { suspensions, heard } = recorded();
  let again: ((value: string) => void) | undefined;
  const twice = {
    // biome-ignore lint/suspicious/noThenProperty: what is tested
    then(onValue: (value: string) => void) {
      again = onValue;
      onValue("once");
    },
  };
  suspensions.begin(cell("one"), 1, twice as PromiseLike<string>);
  await settled();
  const rebel = Promise.resolve("native");
  // biome-ignore lint/suspicious/noThenProperty: what is tested
  rebel.then = () => {
    throw new Error("not to be called");
  };
  suspensions.begin(cell("two"), 2, rebel);
  again?.("twice");
  await settled();
  again?.("thrice");
  await settled();
  expect(heard).toEqual([
    ["one", 1, "once"],
    ["two", 2, "native"],
  ]);
});

test("a rejection without a reason still counts as a rejection", async () => {
  const { suspensions, heard } = recorded();
  suspensions.begin(cell("one"), 1, Promise.reject(undefined));
  await settled();
  expect(heard).toEqual([["one", 1, "Error: rejected without a reason"]]);
});

test("only a promise that is settled by the end of its own cycle resumes its turn at once", async () => {
  const atOnce = {};
  const suspensions = new AwaitingTurns((who, _slot, _value, _error, isAtOnce) => {
    atOnce[who.name] = isAtOnce;
  });
  let release = (_value) => {};
  const awaitsNothing = async () => 1;
  const awaitsOnce = async () => await 1;
  suspensions.beginInCycle(cell("awaits once"), 1, awaitsOnce());
  suspensions.beginInCycle(cell("awaits nothing"), 2, awaitsNothing());
  suspensions.beginInCycle(cell("next cycle"), 3, new Promise((resolve) => (release = resolve)));
  suspensions.begin(cell("not plain"), 4, awaitsNothing());
  suspensions.endCycle();
  await settled();
  suspensions.beginInCycle(cell("second cycle"), 5, awaitsNothing());
  release();
  suspensions.endCycle();
  await settled();
  expect(atOnce).toEqual({
    "awaits once": false,
    "awaits nothing": true,
    "next cycle": false,
    "not plain": false,
    "second cycle": true,
  });
});

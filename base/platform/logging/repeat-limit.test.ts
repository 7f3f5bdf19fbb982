import { expect, test } from "vitest";
import { limitRepeats, MAX_CASES, MAX_FAILURES, withoutLimit } from "./repeat-limit.ts";

function open() {
  const lines: Record<string, unknown>[] = [];
  const timers = new Set<() => void>();
  const add = (fields: object, msg: string) => void lines.push({ ...fields, msg });
  const log = limitRepeats({ debug: add, info: add, warn: add, error: add }, (_, act) => {
    timers.add(act);
    return () => void timers.delete(act);
  });
  const endMinute = () => {
    for (const act of [...timers]) if (timers.delete(act)) act();
  };
  const fail = (actor: string, error = "retired") => log.warn({ actor, error }, "a call failed");
  return { log, lines, timers, endMinute, fail };
}

test("a flood is one line and a count each minute, and a line again after a quiet minute", () => {
  const { lines, endMinute, fail, timers } = open();
  for (const times of [1000, 7]) {
    for (let i = 0; i < times; i++) fail("sensor:a");
    endMinute();
  }
  expect(lines).toMatchObject([
    { actor: "sensor:a", msg: "a call failed" },
    { repeats: 999, failure: "a call failed", error: "retired", agents: { "sensor:a": 999 } },
    { repeats: 7 },
  ]);
  endMinute();
  expect(timers.size).toBe(0);
  fail("sensor:a");
  expect(lines.slice(3)).toMatchObject([{ actor: "sensor:a" }]);
});

test("a flood over many agents and values is limited, adds up, and hides no other failure", () => {
  const { log, lines, fail } = open();
  for (let i = 0; i < 20_000; i++) fail(`sensor:${i}`, `reading ${i}.5 of a${i}f is late`);
  fail("sensor:7", "the disk is full");
  log.flush();
  expect(lines).toHaveLength(MAX_CASES + 2);
  expect(lines.slice(-2)).toMatchObject([
    { error: "the disk is full" },
    { repeats: 20_000 - MAX_CASES },
  ]);
});

test("errors that differ in a number each get a line", () => {
  const { lines, fail } = open();
  for (const error of ["HTTP 404", "HTTP 500", "HTTP 404"]) fail("shop:a", error);
  expect(lines.map(({ error }) => error)).toEqual(["HTTP 404", "HTTP 500"]);
});

test("at the limit, the failure that was quiet longest is counted and forgotten", () => {
  const { lines, timers, fail } = open();
  fail("a");
  fail("a");
  for (let i = 1; i <= MAX_FAILURES; i++) fail("a", "x".repeat(i));
  expect(timers.size).toBe(MAX_FAILURES);
  expect(lines.filter(({ repeats }) => repeats)).toMatchObject([{ repeats: 1, error: "retired" }]);
});

test("changes of state and a user's lines are all written", () => {
  const { log, lines } = open();
  for (let i = 0; i < 3; i++) {
    log.warn({ scope: "sector" }, "circuit opened");
    withoutLimit(log).warn({ actor: "a" }, "paper is low");
  }
  expect(lines).toHaveLength(6);
});

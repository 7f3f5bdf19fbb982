// Random programs give the same results with the fast paths of sends and turns as with the general code alone.
// `SEEDS=2000 npx vitest run fast-paths` tries more of them.
import { expect, test, vi } from "vitest";
import { FastSender } from "../../actors/sending/fast-sender.ts";
import { Outbox } from "../../actors/sending/outbox.ts";
import { Burst } from "../../actors/turns/burst.ts";
import { OpenTurns } from "../../actors/turns/open-turns.ts";
import { UnnotedActs } from "../../actors/turns/unnoted-acts.ts";
import { RunNextQueue } from "../../mailbox/run-next.ts";
import { programOf } from "../support/message-programs.ts";
import { sizeOf } from "../support/release-check.ts";
import { runProgram } from "../support/run-message-program.ts";

const SEEDS = Number(process.env.SEEDS ?? sizeOf({ usual: 10, release: 2000 }));
const FIRST = (Number(process.env.SEED ?? 1) - 1) * SEEDS + 1;

// The switch is only here, so the product has none. Every fast path begins at one of these places.
const fastPaths = vi.hoisted(() => ({ areOn: true }));
vi.mock("../../actors/turns/plain-turns.ts", async (original) => {
  const real = await original();
  return { ...real, isPlain: (...args) => fastPaths.areOn && real.isPlain(...args) };
});
wrap(FastSender, "send", (call) => fastPaths.areOn && call());
wrap(FastSender, "sendEncoded", (call) => fastPaths.areOn && call());
wrap(Burst, "idleCell", (call) => (fastPaths.areOn ? call() : undefined));

/** A method of each fast path. It returns false if the path was not taken. */
const PATHS = {
  "a send without options": [FastSender, "send"],
  "a tell that runs next": [RunNextQueue, "push"],
  "an unrecorded call": [Outbox, "tellUnrecorded"],
  "a plain turn that awaits": [OpenTurns, "suspendPlain"],
  "an act that ends at once": [UnnotedActs, "add"],
  "a deferred end": [OpenTurns, "finish"],
};
const taken = { on: new Set(), off: new Set() };
for (const [name, [owner, method]] of Object.entries(PATHS))
  wrap(owner, method, (call) => {
    const result = call();
    if (result !== false) taken[fastPaths.areOn ? "on" : "off"].add(name);
    return result;
  });

/** Not `vi.spyOn`, which would keep every call. */
function wrap({ prototype }, method, around) {
  const original = prototype[method];
  prototype[method] = function (...args) {
    return around(() => original.apply(this, args));
  };
}

function runWith(areOn, program) {
  fastPaths.areOn = areOn;
  return runProgram(program);
}

test.each(Array.from({ length: SEEDS }, (_, i) => FIRST + i))("program %i", async (seed) => {
  const program = programOf(seed);
  const general = await runWith(false, program);
  expect(general).toMatchObject({ overtaken: [], counts: { lost: 0, inFlight: 0 } });
  expect(await runWith(true, program)).toEqual(general);
});

test("the programs take every fast path, and none while those are off", () => {
  expect([...taken.off]).toEqual([]);
  expect([...taken.on].sort()).toEqual(Object.keys(PATHS).sort());
});

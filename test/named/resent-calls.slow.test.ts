// A client's resent call takes effect once, whether its result is in the agent's record or in its table.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { defineKind, table } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { hasRows } from "../../features/named/state/record.ts";

const tally = defineKind({
  state: (key) => ({ sum: 0, lines: key === "large" ? Array(200).fill("a long line") : [] }),
  idleMs: 2000,
  tables: { notes: table() },
  actions: {
    add: (ctx, resultLength = 0) => [++ctx.state.sum, "x".repeat(resultLength)],
    note: (ctx) => ctx.tables.notes.set(ctx.state.sum, "note"),
    remind: (ctx) => void ctx.schedule.after(1000, "sum"),
    grow: (ctx) => void ctx.state.lines.push("more"),
    sum: (ctx) => ctx.state.sum,
  },
});

const start = (options) => testMesh({ kinds: { tally }, log: "silent", ...options });
const add = (mesh, key, ticket, resultLength) =>
  mesh.named.port.call("tally", key, "add", [resultLength], {}, { ticket });

/** The stored record of `tally:a`. */
async function recordOf(mesh) {
  await mesh.named.flush();
  const [{ record }] = await mesh.named.store.load(["tally:a"]);
  return Buffer.from(record);
}

const client = fc.nat(5);
const steps = fc.array(
  fc.oneof(
    {
      weight: 5,
      arbitrary: fc.tuple(fc.constant("call"), client, fc.constantFrom(0, 5, 300), fc.boolean()),
    },
    { weight: 4, arbitrary: fc.tuple(fc.constant("resend"), client, fc.nat()) },
    { weight: 2, arbitrary: fc.tuple(fc.constantFrom("note", "remind", "grow")) },
    { weight: 2, arbitrary: fc.tuple(fc.constantFrom("crash", "unload")) },
  ),
  { minLength: 20, maxLength: 50 },
);

test("no copy of a call runs again, and one that its client awaits gets the first result", async () => {
  const property = fc.asyncProperty(
    fc.constantFrom("small", "large"),
    steps,
    async (key, drawn) => {
      await using mesh = await start();
      const clients = Array.from({ length: 6 }, (_, i) => ({
        session: `tab-${i}`,
        settled: 0,
        calls: [],
      }));
      let sum = 0;
      for (const [step, index, value, hasAnswers] of drawn) {
        const own = clients[index];
        if (step === "call") {
          if (hasAnswers) own.settled = own.calls.length;
          const ticket = {
            session: own.session,
            number: own.calls.length + 1,
            settled: own.settled,
          };
          const result = [++sum, "x".repeat(value)];
          own.calls.push({ ticket, result });
          expect(await add(mesh, key, ticket, value)).toEqual(result);
        } else if (step === "resend" && own.calls.length > 0) {
          const { ticket, result } = own.calls[value % own.calls.length];
          const answer = await add(mesh, key, ticket).catch(({ code }) => code);
          expect(ticket.number > own.settled ? [result] : [result, "MESH_TIMEOUT"]).toContainEqual(
            answer,
          );
        } else if (step === "crash") await mesh.crash();
        else if (step === "unload") await mesh.advance(3000);
        else if (step !== "resend") await mesh.get("tally", key)[step]();
      }
      expect(await mesh.get("tally", key).sum()).toBe(sum);
    },
  );
  await fc.assert(property, { numRuns: 25, endOnFailure: true });
});

test("clients that await each call write no row, however many come over time", async () => {
  await using mesh = await start();
  for (let round = 0; round < 3; round++) {
    for (let tab = 0; tab < 4; tab++)
      for (const number of [1, 2])
        await add(mesh, "a", { session: `${round}.${tab}`, number, settled: number - 1 });
    await mesh.advance(310_000);
  }
  expect(hasRows(await recordOf(mesh))).toBe(false);
});

test("a mesh that keeps loading the agents that it has just unloaded advises a higher maxActive, once", async () => {
  async function adviceFor(maxActive) {
    await using mesh = await start({ maxActive, workers: 1, log: "warn" });
    for (let round = 0; round < 45; round++)
      await Promise.all(Array.from({ length: 600 }, (_, i) => mesh.get("tally", `k${i}`).add()));
    return mesh.logs().filter(({ message }) => message.includes("a higher maxActive")).length;
  }
  expect([await adviceFor(64), await adviceFor(2000)]).toEqual([1, 0]);
});

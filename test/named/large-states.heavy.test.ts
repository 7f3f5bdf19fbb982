// Large states and schedules on real threads and a real disk: what a change writes, and what is read back.
import { cpSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { board } from "../fixtures/patches/kinds.mjs";
import { startNamed, temporaryDirectory } from "../support/named.ts";

const kinds = new URL("../agents/state-kinds.mjs", import.meta.url);

function journalBytes(dataDir) {
  const journal = join(dataDir, "journal");
  return readdirSync(journal)
    .filter((name) => name.endsWith(".journal"))
    .reduce((sum, name) => sum + statSync(join(journal, name)).size, 0);
}

test.each([
  ["40 kB", "1000"],
  ["more than maxPayloadBytes", "10000"],
])("one changed number in a state of %s writes under 2 kB to the journal", async (_, key) => {
  const dataDir = temporaryDirectory();
  const written = () => journalBytes(dataDir);
  {
    await using mesh = await startNamed({ kinds, dataDir, workers: 1 });
    const agent = mesh.get("board", key);
    // A query waits until the store has the state.
    await agent.vote(0);
    await mesh.find("board", {}).next();
    const before = written();
    for (let i = 1; i <= 150; i++) await agent.vote(i);
    expect(written() - before).toBeGreaterThan(0);
    expect(written() - before).toBeLessThan(150 * 2048);
  }
  await using mesh = await startNamed({ kinds, dataDir, workers: 1 });
  expect(await mesh.get("board", key).votes()).toBe(151);
});

test("patched records of formats 3 and 4 open", async () => {
  const fixture = (path) => fileURLToPath(new URL(`../fixtures/patches/${path}`, import.meta.url));
  const dataDir = temporaryDirectory();
  cpSync(fixture("data"), dataDir, { recursive: true });
  const state = board.state();
  for (let id = 0; id < 20; id++) board.actions.vote({ state }, id);
  await using mesh = await startNamed({ kinds: fixture("kinds.mjs"), dataDir, workers: 1 });
  expect(await mesh.get("board", "plain").all()).toEqual({ ...state, notes: [] });
  const notes = Array.from({ length: 20 }, (_, id) => [id, "note"]);
  expect(await mesh.get("board", "rows").all()).toEqual({ ...state, notes });
});

const scheduleFixture = (path) =>
  fileURLToPath(new URL(`../fixtures/schedule-rows/${path}`, import.meta.url));

test("a call writes none of the 1,000 scheduled calls that wait in its agent", async () => {
  const dataDir = temporaryDirectory();
  await using mesh = await startNamed({ kinds: scheduleFixture("kinds.mjs"), dataDir, workers: 1 });
  const calendar = mesh.get("calendar", "a");
  await calendar.plan(1000);
  await mesh.named.flush();
  const before = journalBytes(dataDir);
  await calendar.view();
  await calendar.cancel(500);
  expect(journalBytes(dataDir) - before).toBeGreaterThan(0);
  expect(journalBytes(dataDir) - before).toBeLessThan(2048);
  expect((await mesh.inspect("calendar:a")).named.schedule).toHaveLength(10);
});

test("a schedule in rows opens", async () => {
  const dataDir = temporaryDirectory();
  cpSync(scheduleFixture("data"), dataDir, { recursive: true });
  await using mesh = await startNamed({ kinds: scheduleFixture("kinds.mjs"), dataDir, workers: 1 });
  const days = Array.from({ length: 30 }, (_, i) => i + 1).filter((day) => day !== 29);
  expect(await mesh.get("calendar", "a").list()).toEqual(days);
});

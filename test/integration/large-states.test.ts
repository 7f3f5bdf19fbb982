// Large states on real threads and a real disk: what a change writes, and what is read back.
import { cpSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { board } from "../fixtures/patches/kinds.mjs";
import { startNamed, temporaryDirectory } from "../support/named.ts";

const kinds = new URL("../agents/state-kinds.mjs", import.meta.url);

test.each([
  ["40 kB", "1000"],
  ["more than maxPayloadBytes", "10000"],
])("one changed number in a state of %s writes under 2 kB to the journal", async (_, key) => {
  const dataDir = temporaryDirectory();
  const journal = join(dataDir, "journal");
  const written = () =>
    readdirSync(journal)
      .filter((name) => name.endsWith(".journal"))
      .reduce((sum, name) => sum + statSync(join(journal, name)).size, 0);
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

import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { Bank } from "../support/bank.ts";
import { temporaryDirectory } from "../support/named.ts";
import { startNodes } from "../support/partitioned-bank.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const PROGRAM = new URL("../support/filing-process.mjs", import.meta.url);
const [COUNT, LENGTH] = [800, 60_000];
const PATIENCE = { timeout: 60_000 };

test("letters whose calls are in PostgreSQL outlast their node, and any node replays or discards them", async () => {
  const cleanUps = [];
  onTestFinished(async () => {
    for (const cleanUp of cleanUps.reverse()) await cleanUp();
  }, 60_000);
  const outage = join(temporaryDirectory(), "outage");
  writeFileSync(outage, "");
  const processes = new Bank((end) => cleanUps.push(end));
  const started = await startNodes(cleanUps, (options) =>
    processes.start({ ...options, outage }, PROGRAM),
  );
  const nodes = started.nodes.map(({ process }) => process);
  const own = (node) => node.ask("failedCalls", "node");

  await nodes[0].ask("send", ["a"], COUNT, LENGTH);
  await expect.poll(() => nodes[0].ask("failedCalls"), PATIENCE).toMatchObject({ count: COUNT });
  const holder = nodes[(await Promise.all(nodes.map(own))).findIndex(({ count }) => count > 0)];
  await expect.poll(async () => (await own(holder)).inStore, PATIENCE).toBeGreaterThan(40);
  await holder.kill();

  const others = nodes.filter((node) => node !== holder);
  const counts = async () => (await Promise.all(others.map(own))).map(({ count }) => count);
  await expect.poll(counts, PATIENCE).toContain(COUNT);
  const asking = others[(await counts()).indexOf(0)];
  rmSync(outage);
  const firstTen = Array.from({ length: 10 }, (_, number) => [number, LENGTH]);
  expect(await asking.ask("replay", { limit: 10 })).toMatchObject({ replayed: 10 });
  await expect.poll(() => asking.ask("filed", ["a"]), PATIENCE).toEqual([firstTen]);
  expect(await asking.ask("discard", { target: "archive:a" })).toEqual({
    discarded: COUNT - 10,
    remaining: 0,
  });
  expect(await counts()).toEqual([0, 0]);
}, 300_000);

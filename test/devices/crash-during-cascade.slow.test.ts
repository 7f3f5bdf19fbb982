// An operation on outside agents that a mesh resumes after it was killed.
import { fork } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { joinMesh } from "../../dist/features/client/node.js";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import {
  outsideRecordOf,
  restoreClocks,
  withPresentRows,
} from "../../operations/orchestrator/outside-record.ts";
import { createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { say, startOtherSide } from "../support/other-side.ts";

const joinToken = "a-join-token-for-the-tests";
const AHEAD_MS = 600_000;
const LEAD_MS = 6000;
/** For a test that needs the mesh to be back before T, however busy the machine is. */
const LONG_LEAD_MS = 30_000;

/** HTTP agents whose clocks are far ahead. `told` has each T that they were sent, by the true clock. */
async function wrongClocks() {
  const told: number[] = [];
  const other = await startOtherSide(({ json: { operation } }, response) => {
    if (operation?.arrivalMs) told.push(operation.arrivalMs - AHEAD_MS);
    say(response, 200, { state: 1, receivedMs: Date.now() + AHEAD_MS });
  });
  onTestFinished(() => other[Symbol.asyncDispose]());
  return { url: other.url, told };
}

async function startProcess(dataDir: string, port: string, url: string) {
  const child = fork(new URL("../support/crashing-fleet.mjs", import.meta.url), [
    dataDir,
    port,
    url,
    joinToken,
  ]);
  const exited = once(child, "exit");
  const kill = async () => {
    child.kill("SIGKILL");
    await exited;
  };
  onTestFinished(kill);
  const [origin] = await once(child, "message");
  const operations = async () => {
    child.send({});
    return (await once(child, "message"))[0];
  };
  return { child, origin, kill, operations };
}

test.each([
  ["cascade", "before"],
  ["cascade", "after"],
  ["all", "before"],
  ["all", "after"],
])(
  "%s counts the devices that act, if the mesh is back %s T",
  async (call, back) => {
    const { url, told } = await wrongClocks();
    const dataDir = temporaryDirectory();
    const first = await startProcess(dataDir, "0", url);
    const acted: string[] = [];
    for (const key of ["a", "b", "c"]) {
      const actions = { flash: () => void acted.push(key) };
      const link = await joinMesh({
        url: first.origin,
        kind: "lamp",
        key,
        joinToken,
        keyStore: new Map(),
        onStatus() {},
        actions,
      });
      onTestFinished(() => link.close());
    }
    const isToldAgain = call === "cascade" && back === "before";
    const atMs = Date.now() + (isToldAgain ? LONG_LEAD_MS : LEAD_MS);
    first.child.send({ call, atMs });
    await until("it is journaled", async () => (await first.operations()).running.length === 1);
    await first.operations();
    await first.kill();
    if (back === "after") await sleep(atMs + 200 - Date.now());
    const second = await startProcess(dataDir, new URL(first.origin).port, url);
    const counts = await until(
      "it has ended",
      async () => (await second.operations()).ended[0],
      40_000,
    );
    const selected = call === "all" ? 3 : 5;
    expect(counts).toMatchObject({ selected, ready: selected, skipped: 0 });
    expect(acted.sort()).toEqual(["a", "b", "c"]);
    if (isToldAgain) expect(told).not.toEqual([]);
    for (const ms of told) expect(Math.abs(ms - atMs)).toBeLessThan(AHEAD_MS / 10);
  },
  90_000,
);

test("devices that were READY at the crash count as having acted only if they report that", async () => {
  const { url } = await wrongClocks();
  const dataDir = temporaryDirectory();
  const first = await startProcess(dataDir, "0", url);
  let acts = 0;
  const flash = {
    prepare() {},
    act() {
      acts++;
      throw new Error("the bulb is broken");
    },
  };
  const lamp = { kind: "lamp", key: "a", joinToken, keyStore: new Map(), onStatus() {} };
  const link = await joinMesh({ url: first.origin, ...lamp, actions: { flash } });
  onTestFinished(() => link.close());
  first.child.send({ call: "all", atMs: Date.now() + LEAD_MS });
  await until("it is READY", async () => (await first.operations()).running[0]?.ready === 1);
  await first.operations();
  await first.kill();
  const second = await startProcess(dataDir, new URL(first.origin).port, url);
  const counts = await until(
    "it has ended",
    async () => (await second.operations()).ended[0],
    40_000,
  );
  expect(counts).toMatchObject({ selected: 1, acted: 0, failed: 1 });
  expect(acts).toBe(1);
}, 90_000);

test("the clocks of HTTP agents outlast their worker", async () => {
  const { url, told } = await wrongClocks();
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 };
  await using mesh = await createMesh({
    agent: { http: { url: `${url}/{agent}` } },
    topology,
    workers: 1,
    log: "silent",
  });
  await mesh.broadcast("measure the clocks");
  const back = new Promise((resolve) => mesh.on("workerBack", resolve));
  await mesh.kill("worker-1");
  await back;
  const { arrivalMs } = await mesh.cascade(
    { payload: "go", at: "in 1s" },
    { strategy: "parallel", windowMs: 20_000 },
  );
  expect(told).toHaveLength(2);
  for (const ms of told) expect(Math.abs(ms - arrivalMs)).toBeLessThan(AHEAD_MS / 10);
});

/** Rows 0 and 1 are fixed agents, and rows 2 and 3 devices. */
function viewOf(clockErrorMs: number[]) {
  return {
    topology: { agents: 4, agentsPerSector: 4, named: 2, sectors: 1 },
    names: { nameOf: (row: number) => `lamp:${row}` },
    remoteSigns: { hasRemote: [1, 1, 1, 1], clockErrorMs },
    placement: [1, 1, 1, 1],
  } as never;
}
const AGENTS = Int32Array.of(0, 1, 2, 3);

test("devices whose names did not fit are left out, and not mistaken for their rows' next agents", async () => {
  const record = outsideRecordOf(viewOf([200, 0, 0, 0]), AGENTS, () => 40) ?? {};
  expect(record.clocks).toEqual([[0, 200]]);
  const resumed = await withPresentRows(AGENTS, record, async (names) => names.map(() => 3));
  expect(resumed).toEqual({ agents: Int32Array.of(0, 1), lost: 2 });
});

test("a stored record opens whole", async () => {
  const bytes = readFileSync(new URL("../fixtures/outside-record-1.bin", import.meta.url));
  const { outside } = PayloadCodec.forwarding().decodeBytes(bytes);
  const clockErrorMs = [0, 0, 0, 0];
  restoreClocks(viewOf(clockErrorMs), outside);
  expect(clockErrorMs).toEqual([200, -75, 0, 0]);
  const resumed = await withPresentRows(Int32Array.of(1, 2), outside, async (names) =>
    names.join() === "lamp:2" ? [3] : [],
  );
  expect(resumed).toEqual({ agents: Int32Array.of(1, 3), lost: 0 });
});

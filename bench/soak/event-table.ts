// The ordinary events that `events.ts` repeats.
import assert from "node:assert/strict";
import { join } from "node:path";
import type { MeshWithKinds } from "../../index.ts";
import type { MeterMessage } from "./agents.ts";
import { PATIENT, startSoakMesh } from "./soak-mesh.ts";

/** What one occurrence of an event works on. */
export interface Occurrence {
  readonly mesh: MeshWithKinds;
  readonly directory: string;
  /** Counts from 0. */
  readonly number: number;
  /** The meters take turns. */
  readonly meter: number;
}

/** An event, and how it is repeated. */
export interface SoakEvent {
  /** It completes "Does anything grow with the number of …?". */
  readonly what: string;
  /** Occurrences in one run, and how many of them are under way at once. Defaults: 10,000 and 50. */
  readonly perRun?: number;
  readonly atOnce?: number;
  /** What it fills up to a limit of `docs/limits.md`, MiB of heap. Default: nothing. */
  readonly keptMib?: number;
  /** Resolves when the event is over, and rejects if its result is wrong. */
  happen(occurrence: Occurrence): Promise<unknown>;
}

const LARGE_TEXT = "x".repeat(50_000);

async function stateOf({ mesh, meter }: Occurrence, message: MeterMessage): Promise<number> {
  return (await mesh.ask(meter, message, PATIENT)).state;
}

function answered(message: MeterMessage): SoakEvent["happen"] {
  return async (at) => assert.equal(await stateOf(at, message), 1);
}

/** Resolves with the first value that a listener passes on, and then removes the listener. */
function first<T>(listen: (pass: (value: T) => void) => () => void): Promise<T> {
  return new Promise((resolve) => {
    const end = listen((value) => {
      end();
      resolve(value);
    });
  });
}

/** Resolves with the conflict's id when it has been through its strategy. */
async function raiseConflict(at: Occurrence): Promise<string> {
  const { conflicts } = at.mesh;
  const agent = at.mesh.address(at.meter);
  const reviewed = first<string>((pass) =>
    conflicts.on("recorded", (record) => record.agent === agent && pass(record.conflictId)),
  ).then((id) =>
    first<string>((pass) =>
      conflicts.on("resolution", (each) => each.conflictId === id && pass(id)),
    ),
  );
  assert.equal(await stateOf(at, { type: "conflict" }), -1);
  return reviewed;
}

async function callAndDestroy({ mesh, number }: Occurrence, action: string): Promise<void> {
  const account = mesh.get("account", `a${number}`, PATIENT);
  await account[action]();
  await account.destroy();
}

/** By the name of their benchmark. */
export const EVENTS: Readonly<Record<string, SoakEvent>> = {
  ask: { what: "asks", happen: answered({ type: "count" }) },
  "durable-tell": {
    what: "durable tells",
    async happen({ mesh, meter }) {
      assert.equal(await mesh.tell(meter, { type: "count" }, { durable: true }), "accepted");
    },
  },
  timer: { what: "timers", happen: answered({ type: "timer" }) },
  child: { what: "children that start and stop", happen: answered({ type: "child" }) },
  emit: { what: "emitted events", happen: answered({ type: "emit" }) },
  log: { what: "log lines", happen: answered({ type: "log" }) },
  refusal: {
    what: "refusals",
    happen: (at) => assert.rejects(stateOf(at, { type: "refuse" }), { code: "REFUSED" }),
  },
  crash: {
    what: "crashes",
    perRun: 3000,
    keptMib: 16,
    happen: (at) => assert.rejects(stateOf(at, { type: "crash" }), { code: "MESH_AGENT_FAILED" }),
  },
  relay: {
    what: "asks that time out in `later`",
    perRun: 3000,
    atOnce: 1000,
    async happen({ mesh, meter }) {
      assert.equal((await mesh.ask(meter, { type: "relay" }, { timeoutMs: 200 })).state, 0);
    },
  },
  "dead-letter": {
    what: "dead letters of 50 kB",
    perRun: 2000,
    keptMib: 16,
    atOnce: 1,
    async happen({ mesh, number }) {
      const agent = "line-1/meter-1";
      if (number === 0) await mesh.ask(agent, { type: "stop" }, PATIENT);
      await assert.rejects(mesh.ask(agent, { type: "count", text: LARGE_TEXT }, PATIENT));
    },
  },
  conflict: {
    what: "conflicts that a person decides",
    perRun: 1000,
    atOnce: 10,
    async happen(at) {
      await at.mesh.inbox.deny(`review-${await raiseConflict(at)}`);
    },
  },
  "open-conflict": {
    what: "conflicts that stay in review",
    perRun: 1200,
    atOnce: 10,
    keptMib: 16,
    happen: raiseConflict,
  },
  cascade: {
    what: "cascades",
    perRun: 200,
    atOnce: 10,
    async happen({ mesh, number }) {
      const select = `line-${(number % 10) + 1}`;
      assert.equal((await mesh.cascade({ payload: { type: "count" } }, { select })).selected, 30);
    },
  },
  "named-call": {
    what: "named agents that are called and destroyed",
    perRun: 2000,
    happen: (at) => callAndDestroy(at, "add"),
  },
  "named-run": {
    what: "workflow runs",
    perRun: 2000,
    happen: (at) => callAndDestroy(at, "addInStep"),
  },
  "worker-kill": {
    what: "killed workers",
    perRun: 5,
    atOnce: 1,
    async happen({ mesh }) {
      await Promise.all([first((pass) => mesh.on("workerBack", pass)), mesh.kill("worker-1")]);
    },
  },
  "start-stop": {
    what: "meshes that start and stop in one process",
    perRun: 10,
    atOnce: 1,
    happen: async ({ directory }) => (await startSoakMesh(join(directory, "other"), 2)).stop(),
  },
};

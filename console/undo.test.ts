import { assert, beforeEach, describe, test } from "vitest";
import type { GrowResult } from "../base/api/services/scale-api.ts";
import { FakeMesh } from "../test/support/fake-mesh.ts";
import { COMMANDS } from "./cli/commands.ts";
import { localLine } from "./command/line.ts";
import type { MeshConnection } from "./command/mesh-connection.ts";
import { Authorizer } from "./operator/authorizer.ts";
import { ownerOf } from "./operator/role.ts";

const AGENT = "sector-1/cluster-1/agent-1";

let fake: FakeMesh;
let authorizer: Authorizer;
let line: MeshConnection;
beforeEach(() => {
  fake = new FakeMesh();
  authorizer = new Authorizer();
  line = localLine(fake.mesh, COMMANDS, { authorizer, caller: ownerOf("repl") });
});

const avoided = (): string[] => fake.avoided.map(({ target }) => target);
const avoid = (target: string, more: object = {}): Promise<unknown> =>
  line.call("route", { action: "avoid", target, ...more });
const failure = (asked: Promise<unknown>): Promise<string> =>
  asked.then(
    () => "none",
    (error) => error.message,
  );

test("undo of a route restores the previous route, including its reason", async () => {
  const reasons = (): unknown[] => fake.avoided.map(({ reason }) => reason);
  await avoid("sector-2");
  await avoid(AGENT, { reason: "broken" });
  await avoid(AGENT);
  assert.deepEqual(reasons(), [undefined, "broken"]);
  await avoid(AGENT, { reason: "slow" });
  await line.call("undo", {});
  assert.deepEqual(reasons(), [undefined, "broken"]);
  await line.call("route", { action: "allow", target: AGENT });
  await line.call("undo", {});
  assert.deepEqual(reasons(), [undefined, "broken"]);
  // The second `avoid` changed nothing, so there is nothing of it to undo.
  await line.call("undo", {});
  assert.deepEqual(avoided(), ["sector-2"]);
  await avoid("sector-2", { reason: "for a day" });
  await line.call("undo", {});
  assert.deepEqual(reasons(), [undefined]);
});

test.each([
  ["heal", {}],
  ["route", { action: "avoid", target: AGENT }],
  ["circuits", { action: "reset", target: "sector-1" }],
  ["mode", { action: "auto" }],
  ["reassign", { agents: [AGENT] }],
  ["reload", {}],
  ["sessions", { action: "kill", which: "all" }],
])("%s that changed nothing leaves nothing to undo", async (command, args) => {
  Object.assign(fake, { reload: async () => [] });
  await avoid(AGENT);
  await line.call(command, args);
  await line.call("undo", {});
  assert.isEmpty(avoided());
});

test("a heal that changed something is the latest change for undo, even if problems remain", async () => {
  await avoid(AGENT);
  fake.healed = { found: 2, restarted: 1, healthy: false };
  await line.call("heal", {});
  assert.equal(await failure(line.call("undo", {})), "undo: heal cannot be undone");
});

test("undo closes a circuit that was tripped, and opens one that was reset", async () => {
  const target = "sector-1";
  await line.call("circuits", { action: "trip", target, reason: "cooling failed" });
  await line.call("circuits", { action: "reset", target });
  await line.call("undo", {});
  assert.equal(fake.circuits.state(target).reason, "cooling failed");
  await line.call("undo", {});
  assert.equal(fake.circuits.state(target).state, "CLOSED");
});

test("undo restores the previous mode, and then the mesh's automatic mode", async () => {
  await avoid(AGENT);
  await line.call("mode", { action: "set", mode: "DEGRADED_SEVERE" });
  await line.call("mode", { action: "set", mode: "EMERGENCY" });
  const modes: unknown[] = [];
  for (let times = 0; times < 2; times++) {
    await line.call("undo", {});
    const { mode, forced } = fake.mesh.mode.status();
    modes.push([mode, forced]);
  }
  assert.deepEqual(modes, [
    ["DEGRADED_SEVERE", true],
    ["FULL", false],
  ]);
  await line.call("undo", {});
  assert.isEmpty(avoided());
});

test("undo thaws what was frozen, and refreezes everything that one thaw released, the whole mesh last", async () => {
  const standing: string[] = [];
  const told: string[] = [];
  const status = fake.mesh.status();
  Object.assign(fake.mesh, {
    status: () => ({ ...status, frozen: standing.toSorted().map((scope) => ({ scope })) }),
    freeze: async (scope = "all") => {
      told.push(`freeze ${scope}`);
      standing.push(scope);
      return { scope, late: [{ worker: "worker-1", sinceMs: 1 }] };
    },
    thaw: async (scope: string) => {
      told.push(`thaw ${scope}`);
      const parts = scope === "all" ? standing : [scope];
      for (const part of [...parts]) standing.splice(standing.indexOf(part), 1);
      return { scope };
    },
  });
  await line.call("freeze", { scope: "sector-1" });
  await line.call("freeze", {});
  await line.call("thaw", {});
  for (let times = 0; times < 3; times++) await line.call("undo", {});
  assert.deepEqual(told.slice(3), ["freeze sector-1", "freeze all", "thaw all", "thaw sector-1"]);
});

describe("a change whose client has disconnected", () => {
  let end: () => void;
  let removed: number[];
  beforeEach(async () => {
    const added = new Promise<Partial<GrowResult>>((resolve) => {
      end = () => resolve({ action: "add", started: 3, complete: true });
    });
    removed = [];
    const remove = async (count: number): Promise<object> => {
      removed.push(count);
      return { action: "remove", removed: count, complete: true };
    };
    Object.assign(fake, { scale: { add: () => added, remove } });
    await avoid(AGENT);
    const asker = new AbortController();
    const asked = failure(line.call("scale", { action: "add", count: 3 }, asker.signal));
    asker.abort(new Error("cancelled"));
    assert.equal(await asked, "cancelled");
  });

  test("is still in progress for undo, which leaves the previous change alone", async () => {
    assert.equal(await failure(line.call("undo", {})), "undo: scale is still running");
    assert.deepEqual(avoided(), [AGENT]);
  });

  test("is reverted by undo once it has finished, and is recorded as done", async () => {
    end();
    await new Promise(setImmediate);
    await line.call("undo", {});
    assert.deepEqual(removed, [3]);
    assert.deepEqual(avoided(), [AGENT]);
    const ofScale = (await authorizer.auditLog.read({ limit: 1_000 })).filter(
      ({ args }) => args?.action === "add",
    );
    assert.deepEqual(
      ofScale?.map(({ outcome }) => outcome),
      ["begun", "done"],
    );
  });
});

test("a command that was cancelled halfway is a change that cannot be undone", async () => {
  await avoid(AGENT);
  const asker = new AbortController();
  fake.answer = (_, signal) =>
    new Promise((_, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason));
      asker.abort(new Error("cancelled"));
    });
  await failure(line.call("ask", { address: AGENT, message: 1 }, asker.signal));
  await new Promise(setImmediate);
  assert.equal(await failure(line.call("undo", {})), "undo: ask cannot be undone");
});

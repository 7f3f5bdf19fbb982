// A mesh whose threads sign what they send: in normal operation, with a worker killed, with keys from its data
// directory, and with agents revoked while it runs.
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Evidence, Mesh, Threat } from "../../index.ts";
import { takePicture } from "../../testing/simulator/live-picture.ts";
import { call, settled, startMesh, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";

const { COMMANDS } = await built("console/cli/commands.js");
const { runOnMesh } = await built("console/command/line.js");
const { KeyStore } = await built("base/trust/keys/key-store.js");
const NEAR = "sector-1/cluster-1/agent-1";
const FAR = "sector-4/cluster-1/agent-1";
/** On the same thread as the first. */
const BESIDE = "sector-1/cluster-1/agent-2";

let root: string;
beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), "mesh-trust-"));
});
afterAll(() => rm(root, { recursive: true }));

async function built(path: string) {
  return import(new URL(`../../dist/${path}`, import.meta.url).href);
}

function command(mesh: Mesh, name: string, args: Record<string, unknown>): Promise<unknown> {
  return runOnMesh(COMMANDS, mesh, name, args, new AbortController().signal);
}

function keys(mesh: Mesh, args: Record<string, unknown>): Promise<unknown> {
  return command(mesh, "keys", args);
}

async function verify(...argv: string[]): Promise<Person & { code: number }> {
  const person = new Person({ cwd: root });
  return Object.assign(person, { code: await person.run("verify", ...argv) });
}

/** How many batches and frames were rejected, for any reason. */
function refused(mesh: Mesh): number {
  const counts: readonly number[] = Object.values(mesh.trust?.status().refused ?? {});
  return counts.reduce((sum, count) => sum + count, 0);
}

describe("trust", () => {
  test("off: nothing is signed, and status omits trust; the default is nodes", async () => {
    await using usual = await startMesh("commanded");
    expect(usual.status().trust?.level).toBe("nodes");
    await using mesh = await startMesh("commanded", { trust: "off" });
    expect(mesh.trust).toBeUndefined();
    expect(mesh.status().trust).toBeUndefined();
    await call(mesh, FAR, { do: "echo", value: 1 });
  });

  test("all: every batch is signed and verified, none refused, and a worker may die", async () => {
    await using mesh = await startMesh("ledger", { trust: "all" });
    const gathered = await mesh.broadcast({ do: "operation", number: 1 });
    expect(gathered.ready).toBe(40);
    const drivers = [NEAR, "sector-2/cluster-1/agent-1", FAR].map((address) => mesh.ref(address));
    const targets = [
      mesh.ref("sector-3/cluster-1/agent-2"),
      mesh.ref("sector-1/cluster-2/agent-3"),
    ];
    for (const driver of drivers) mesh.tell(driver, { do: "drive", targets, each: 2, on: true });
    const back = new Promise<void>((resolve) => {
      const off = mesh.on("workerBack", () => {
        off();
        resolve();
      });
    });
    await until("some traffic", () => (mesh.trust?.status().verified ?? 0) > 60);
    await mesh.kill("worker-2");
    await back;
    const sent = new Map<number, Record<number, number>>();
    for (const driver of drivers)
      sent.set(driver, (await call(mesh, driver, { do: "halt" })) as Record<number, number>);
    await settled(mesh);
    for (const target of targets) {
      const books = (await call(mesh, target, { do: "books" })) as {
        next: Record<number, number>;
        gaps: number;
      };
      for (const [driver, counts] of sent) {
        if (books.next[driver] === undefined) continue;
        expect(books.next[driver]).toBeGreaterThanOrEqual(counts[target] ?? 0);
      }
      expect(books.gaps).toBe(0);
    }
    const { trust, messages, lost } = mesh.status();
    expect(refused(mesh)).toBe(0);
    expect(messages.corrupt).toBe(0);
    expect(lost).toBe(0);
    expect(trust?.verified).toBeGreaterThan(60);
    // A successor verifies again what the dead one was in the middle of: a batch on each of two lanes from each thread.
    const again = 2 * mesh.status().workers.length;
    expect(trust?.signed).toBeGreaterThanOrEqual((trust?.verified ?? 0) - again);
    expect(trust?.kept).toBe(false);
  });

  test("a worker with too many verification failures is replaced, and this is reported", async () => {
    const mesh = await startMesh("commanded", { trust: "all" });
    const { worker: subject } = await mesh.inspect(NEAR);
    mesh.tell(NEAR, { do: "forge", times: 50 });
    const threat = (): Threat | undefined => mesh.threats.list()[0];
    await until("a threat", async () => {
      await mesh.ask(NEAR, { do: "echo", value: 1 }, { timeoutMs: 50 });
      return threat()?.answeredMs !== undefined;
    });
    expect(threat()).toMatchObject({ kind: "rogue_agent", subject });
    expect(refused(mesh)).toBeGreaterThanOrEqual(3);
    // Its successor signs with its own key and code.
    await until("a successor", async () => {
      const answer = await mesh.ask(NEAR, { do: "echo", value: 2 }, { timeoutMs: 500 });
      return answer.state === 1;
    });
    // Do not wait for rejected messages.
    await mesh.stop({ deadlineMs: 0 });
  });

  test("boundary: what main sends is signed, what workers send each other is not", async () => {
    await using mesh = await startMesh("commanded", { trust: "boundary" });
    await call(mesh, NEAR, { do: "ask", to: FAR, message: { do: "echo", value: 3 } });
    const before = mesh.trust?.status().signed ?? 0;
    expect(before).toBeGreaterThan(0);
    expect(refused(mesh)).toBe(0);
    expect(mesh.status().trust?.level).toBe("boundary");
    // Evidence comes from an unsigned lane as well as from a signed one.
    const message = { do: "nothing" };
    const unsigned = mesh.trust?.evidence(FAR, { withinMs: 20_000 });
    await call(mesh, NEAR, { do: "tell", to: FAR, message });
    expect(await unsigned).toBeDefined();
    const signed = mesh.trust?.evidence(FAR, { withinMs: 20_000 });
    mesh.tell(FAR, message);
    expect(await signed).toBeDefined();
  });

  test.each(["nodes", "all"] as const)(
    "%s: with keys in the data directory, a revoked agent is ignored until its keys are renewed",
    async (trust) => {
      const dataDir = join(root, `revoked-${trust}`);
      const shape = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5 };
      await KeyStore.init(dataDir, shape, process.env);
      await using mesh = await startMesh("commanded", { trust, dataDir });
      expect(mesh.trust?.status().kept).toBe(true);
      const say = (id: number): Promise<unknown> =>
        call(mesh, NEAR, { do: "tell", to: FAR, message: { do: "note", id } });
      await say(1);
      await until(
        "heard",
        async () => ((await call(mesh, FAR, { do: "seen" })) as number[]).length === 1,
      );
      const told = command(mesh, "evidence", { address: NEAR, within: 20_000 });
      await call(mesh, NEAR, { do: "tell", to: FAR, message: { do: "nothing" } });
      const file = join(root, "message.json");
      await writeFile(file, JSON.stringify(await told));
      const list = (await keys(mesh, { action: "list" })) as { root: string };
      const good = await verify(file, "--root", list.root);
      expect([good.code, good.talk]).toEqual([0, ""]);
      expect(good.out).toMatch(/^VALID: (tell|ask) from /);
      const foreign = await verify(file, "--root", "0".repeat(32));
      expect([foreign.code, foreign.out]).toEqual([1, "DOES NOT HOLD: root\n"]);
      await writeFile(file, JSON.stringify({ ...((await told) as object), index: 1 }));
      const bent = await verify(file, "--json");
      expect([bent.code, JSON.parse(bent.out)]).toMatchObject([
        1,
        { holds: false, reason: "proof" },
      ]);
      // Main asked it; the first message that NEAR itself sends to another thread is its own statement.
      const own = command(mesh, "evidence", { address: FAR, within: 20_000 });
      await say(0);
      await writeFile(file, JSON.stringify(await own));
      expect((await verify(file, "--data", dataDir)).out).toContain(
        `VALID: tell from ${NEAR} to ${FAR}`,
      );
      expect((await verify(file)).out).toContain("the sender's own identity delegated to the key");
      await until(
        "heard",
        async () => ((await call(mesh, FAR, { do: "seen" })) as number[]).length === 2,
      );
      await mesh.restart(FAR);
      await say(1);
      await until(
        "heard after the restart",
        async () => ((await call(mesh, FAR, { do: "seen" })) as number[]).length === 1,
      );
      // One turn is open at the revocation: neither its later sends nor its reply count, even on its own thread.
      const note = { do: "note", id: 2 };
      const late = mesh.ask(NEAR, { do: "ask", to: BESIDE, message: note, afterMs: 1_000 });
      const lateError = late.catch((error: Error) => error.message);
      await until("a turn", async () => (await mesh.inspect(NEAR)).current?.suspended === true);
      expect(await keys(mesh, { action: "revoke", scope: NEAR })).toMatchObject({
        agents: 1,
        states: { revoked: 1 },
        revocations: 1,
      });
      expect((await takePicture(mesh, async () => {})).away).toEqual([NEAR]);
      expect(await lateError).toContain("its keys were revoked while it worked");
      await until(
        "a dead letter",
        () => mesh.deadLetters.list({ reason: "untrusted" }).length === 1,
      );
      expect(await call(mesh, BESIDE, { do: "seen" })).toEqual([]);
      await expect(say(2)).rejects.toThrow("its keys are revoked");
      await until("a dead letter", () => mesh.deadLetters.list({ reason: "revoked" }).length === 1);
      expect(mesh.trust?.status().refused.revoked).toBe(2);
      // Earlier evidence no longer verifies, whatever was left out of it.
      expect((await verify(file)).out).toContain("Later revocations were not checked");
      for (const part of [{}, { identity: [] }]) {
        await writeFile(file, JSON.stringify({ ...((await own) as object), ...part }));
        const dead = await verify(file, "--data", dataDir);
        expect([dead.code, dead.out]).toEqual([1, "DOES NOT HOLD: identity: revoked\n"]);
      }
      // No work is routed to it.
      expect(mesh.findBestAgents("puppet", 40, 1_000)).not.toContain(NEAR);
      const payload = { do: "nothing" };
      expect(await mesh.broadcast(payload)).toMatchObject({ addressed: 39, ready: 39, skipped: 1 });
      const gathered = await mesh.scatterGather({ payload, at: "now" });
      expect(gathered).toMatchObject({ selected: 40, ready: 39, skipped: 1 });
      const skip = { status: "SKIP", address: NEAR, reason: "revoked" };
      expect([...gathered.plan()].filter(({ status }) => status === "SKIP")).toEqual([skip]);
      await expect(mesh.scatterGather({ payload }, { select: NEAR })).rejects.toThrow(
        "the keys of 1 are revoked",
      );
      // Other agents' messages are still accepted everywhere.
      await call(mesh, BESIDE, { do: "tell", to: FAR, message: { do: "note", id: 3 } });
      await until(
        "heard",
        async () => ((await call(mesh, FAR, { do: "seen" })) as number[]).length === 2,
      );
      expect(await keys(mesh, { action: "rotate", scope: NEAR })).toMatchObject({
        states: { valid: 1 },
      });
      await say(4);
      await until(
        "heard again",
        async () => ((await call(mesh, FAR, { do: "seen" })) as number[]).length === 3,
      );
      expect(await call(mesh, FAR, { do: "seen" })).toEqual([1, 3, 4]);
    },
  );

  test("pending messages from a revoked agent and its child are not handled", async () => {
    const dataDir = join(root, "waiting");
    const shape = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5 };
    await KeyStore.init(dataDir, shape, process.env);
    await using mesh = await startMesh("commanded", { dataDir });
    const child = (await call(mesh, NEAR, { do: "spawn" })) as number;
    const tellFar = (id: number): object => ({ do: "tell", to: FAR, message: { do: "note", id } });
    await mesh.freeze("sector-4");
    for (const [id, who] of [NEAR, child, BESIDE].entries()) await call(mesh, who, tellFar(id));
    await until("they wait", async () => (await mesh.inspect(FAR)).queue.depth === 3);
    await keys(mesh, { action: "revoke", scope: NEAR });
    await mesh.thaw("sector-4");
    expect(await call(mesh, FAR, { do: "seen" })).toEqual([2]);
    await until("dead", () => mesh.deadLetters.list({ reason: "untrusted" }).length === 2);
    // Nor is it handled if its keys have been renewed by then; messages sent with the new keys are.
    await mesh.freeze("sector-4");
    await keys(mesh, { action: "rotate", scope: NEAR });
    for (const [id, who] of [NEAR, child].entries()) await call(mesh, who, tellFar(10 + id));
    await until("they wait", async () => (await mesh.inspect(FAR)).queue.depth === 2);
    await keys(mesh, { action: "revoke", scope: NEAR });
    await keys(mesh, { action: "rotate", scope: NEAR });
    await call(mesh, NEAR, tellFar(12));
    await until("it waits", async () => (await mesh.inspect(FAR)).queue.depth === 3);
    await mesh.thaw("sector-4");
    expect(await call(mesh, FAR, { do: "seen" })).toEqual([2, 12]);
  });

  test("an agent revoked by another process is ignored, without the mesh being notified", async () => {
    const dataDir = join(root, "untold");
    const shape = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5 };
    const store = await KeyStore.init(dataDir, shape, process.env);
    await using mesh = await startMesh("commanded", { dataDir });
    const state = (): Promise<unknown> =>
      mesh.ask(NEAR, { do: "seen" }).then(() => "heard", String);
    expect(await state()).toBe("heard");
    store.revoke({ from: mesh.ref(NEAR), to: mesh.ref(NEAR) + 1 });
    await until("it is revoked", async () => /its keys are revoked/.test(String(await state())));
    await store.rotate({ from: mesh.ref(NEAR), to: mesh.ref(NEAR) + 1 });
    await until("it is heard again", async () => (await state()) === "heard");
  });

  test("a revoked agent's descendants are revoked and reinstated with it", async () => {
    const dataDir = join(root, "children");
    const shape = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5 };
    await KeyStore.init(dataDir, shape, process.env);
    await using mesh = await startMesh("commanded", { dataDir });
    const child = (await call(mesh, NEAR, { do: "spawn" })) as number;
    const grandchild = (await call(mesh, child, { do: "spawn" })) as number;
    const other = (await call(mesh, BESIDE, { do: "spawn" })) as number;
    const tellFar = (id: number): object => ({ do: "tell", to: FAR, message: { do: "note", id } });
    // One of them is in a turn at the revocation, and would send afterwards.
    const note = { do: "note", id: 1 };
    const late = mesh.ask(grandchild, { do: "ask", to: FAR, message: note, afterMs: 1_000 });
    const lateError = late.catch((error: Error) => error.message);
    await until(
      "a turn",
      async () => (await mesh.inspect(mesh.address(grandchild))).current?.suspended === true,
    );
    await keys(mesh, { action: "revoke", scope: NEAR });
    expect(await lateError).toContain("its keys were revoked while it worked");
    for (const orphan of [child, grandchild])
      await expect(call(mesh, orphan, tellFar(2))).rejects.toThrow("its keys are revoked");
    await call(mesh, other, tellFar(3));
    const seen = (): Promise<unknown> => call(mesh, FAR, { do: "seen" });
    await until("another's child is heard", async () => ((await seen()) as []).length > 0);
    expect(await seen()).toEqual([3]);
    await keys(mesh, { action: "rotate", scope: NEAR });
    await call(mesh, grandchild, tellFar(4));
    await until("heard again", async () => ((await seen()) as []).length > 1);
    expect(await seen()).toEqual([3, 4]);
  });

  test("keys created while the mesh runs are not used yet, and revoking with them fails", async () => {
    const dataDir = join(root, "beside");
    await using mesh = await startMesh("commanded", { dataDir });
    expect(await keys(mesh, { action: "init" })).toMatchObject({ agents: 40, unused: true });
    await expect(keys(mesh, { action: "revoke", scope: NEAR })).rejects.toThrow(
      /nothing was revoked: this mesh was started without these keys/,
    );
    expect(await keys(mesh, { action: "list", scope: NEAR })).toMatchObject({
      states: { valid: 1 },
    });
  });

  test("all keys renewed under load: no message is lost, and new sessions are trusted", async () => {
    const dataDir = join(root, "renewed");
    const shape = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5 };
    await KeyStore.init(dataDir, shape, process.env);
    await using mesh = await startMesh("ledger", { trust: "all", dataDir });
    const targets = [mesh.ref(FAR)];
    mesh.tell(NEAR, { do: "drive", targets, each: 2, on: true });
    await until("some traffic", () => (mesh.trust?.status().verified ?? 0) > 50);
    const told = command(mesh, "evidence", { address: FAR, within: 20_000 });
    const before = (await told) as Evidence;
    await keys(mesh, { action: "rotate" });
    // The running threads have new sessions, delegated by the new conductor.
    await until("a new session", async () => {
      const after = (await command(mesh, "evidence", { address: FAR })) as Evidence;
      return after.session[1] !== before.session[1] && after.session[2] !== before.session[2];
    });
    // A successor's session is delegated by the new conductor.
    const back = until("a successor", () => mesh.status().restarts.workers === 1);
    await mesh.kill("worker-1");
    await back;
    const sent = (await call(mesh, NEAR, { do: "halt" })) as Record<number, number>;
    await settled(mesh);
    const books = (await call(mesh, FAR, { do: "books" })) as {
      next: Record<number, number>;
      gaps: number;
    };
    expect(books.next[mesh.ref(NEAR)]).toBeGreaterThanOrEqual(sent[mesh.ref(FAR)]);
    expect(books.gaps).toBe(0);
    expect(refused(mesh)).toBe(0);
  });

  test("an agent that keeps presenting forged tokens is rogue, and three of them compromise their cluster", async () => {
    const dataDir = join(root, "forged");
    const shape = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5 };
    await KeyStore.init(dataDir, shape, process.env);
    await using mesh = await startMesh("token-checking", { dataDir });
    const honest = "sector-2/cluster-1/agent-1";
    const bring = async (sender: string, times: number): Promise<void> => {
      const token = mesh.trust?.grant({ to: sender, capabilities: ["refund"] }) as Uint8Array;
      token[token.length - 1] ^= 1;
      const message = { do: "send", to: FAR, message: { do: "refund" }, options: { token } };
      for (let i = 0; i < times; i++) mesh.tell(sender, message);
    };
    // An agent that merely retries one bad token is not rogue.
    await bring(honest, 20);
    for (const agent of [1, 2, 3]) await bring(`sector-1/cluster-1/agent-${agent}`, 40);
    const found = (kind: Threat["kind"]): readonly string[] =>
      mesh.threats
        .list()
        .filter((threat) => threat.kind === kind)
        .map(({ subject }) => subject);
    await until("a compromised cluster", () => found("cluster_compromise").length > 0);
    expect(found("cluster_compromise")).toEqual(["sector-1/cluster-1"]);
    expect(found("rogue_agent")).toHaveLength(3);
    expect(found("rogue_agent")).not.toContain(honest);
    await until("they are held", () => mesh.agents({ state: "quarantined" }).length === 3);
  });

  test("keys for a mesh of a different size are rejected, with both sizes", async () => {
    const dataDir = join(root, "other");
    await KeyStore.init(
      dataDir,
      { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 },
      process.env,
    );
    await expect(startMesh("commanded", { trust: "all", dataDir })).rejects.toThrow(
      /expected the keys of a mesh of 4 × 2 × 5, got 1 × 1 × 2/,
    );
    await expect(startMesh("commanded", { trust: "some" as "all" })).rejects.toThrow(
      /trust: expected one of all, boundary, nodes, off, got "some"/,
    );
  });
});

// From createMesh to process exit: options, several meshes, stopping, idling.
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import type { Mesh, MeshOptions, MeshStatus } from "../../index.ts";
import { agentModule, call, createMesh, SMALL, startMesh, until } from "../support/mesh.ts";

const ONE = "sector-1/cluster-1/agent-1";
const FAR = "sector-4/cluster-1/agent-1";

/** Runs a module script in a separate process, with `createMesh` and a small mesh's options in scope. */
function script(body: string): string {
  return `
    import { createMesh } from ${JSON.stringify(new URL("../../dist/index.js", import.meta.url).href)};
    const options = ${JSON.stringify({ ...SMALL, agent: agentModule("event-loop").href })};
    ${body}
  `;
}

describe("options", () => {
  const wrong: readonly [string, unknown, string, string][] = [
    ["agent", undefined, "agent", "the URL or path of a module"],
    ["agent", 7, "agent", "7"],
    ["agent", "", "agent", "the URL or path of a module"],
    ["workers", 0, "workers", "a whole number from 1 to 254, got 0"],
    ["workers", 5, "workers", "at most one per sector, of which there are 4, got 5"],
    ["workers", "2", "workers", 'got "2"'],
    ["topology", { sectors: 0 }, "topology.sectors", "0"],
    ["topology", { agentsPerCluster: 1.5 }, "topology.agentsPerCluster", "1.5"],
    ["topology", { classes: { fast: 1 } }, "topology.classes", 'got "fast"'],
    ["topology", { classes: {} }, "topology.classes", "a sum of 0"],
    ["mailbox", { maxMessages: 0 }, "mailbox.maxMessages", "from 1 to 1000000, got 0"],
    ["mailbox", { maxBytes: 1 }, "mailbox.maxBytes", "got 1"],
    ["mailbox", { overflow: ["block"] }, "mailbox.overflow", "four policies"],
    [
      "mailbox",
      { overflow: ["block", "block", "block", "burn"] },
      "mailbox.overflow",
      'got "burn"',
    ],
    ["maxPayloadBytes", 10, "maxPayloadBytes", "got 10"],
    ["custodyBytes", 10, "custodyBytes", "got 10"],
    ["maxDeliveries", 0, "maxDeliveries", "got 0"],
    ["heartbeatMs", -1, "heartbeatMs", "got -1"],
    ["watchdogMs", Number.NaN, "watchdogMs", "got NaN"],
    ["restart", "always", "restart", 'one of permanent, transient, temporary, got "always"'],
    ["supervision", { strategy: "one" }, "supervision.strategy", 'got "one"'],
    [
      "supervision",
      { intensity: { maxRestarts: -1 } },
      "supervision.intensity.maxRestarts",
      "got -1",
    ],
    ["log", "loud", "log", 'one of debug, info, warn, error, silent, got "loud"'],
    ["seed", 1.5, "seed", "got 1.5"],
  ];
  test.each(wrong)(
    "%s: %j is rejected with the name, the value and what was expected",
    async (key, value, field, sentence) => {
      const options = { ...SMALL, agent: agentModule("commanded"), [key]: value } as MeshOptions;
      const refused = createMesh(options);
      await expect(refused).rejects.toMatchObject({ code: "MESH_INVALID_OPTION", field });
      await expect(refused).rejects.toThrow(
        new RegExp(`^${field.replaceAll(".", "\\.")}: expected `),
      );
      await expect(refused).rejects.toThrow(sentence);
    },
  );

  test("missing options are rejected like any invalid options", async () => {
    await expect(createMesh(undefined as unknown as MeshOptions)).rejects.toMatchObject({
      code: "MESH_INVALID_OPTION",
    });
  });

  test("an agent module that cannot be loaded, or exports no behavior, is named in the error", async () => {
    const none = createMesh({ ...SMALL, agent: "./no-such-agent.mjs" });
    await expect(none).rejects.toMatchObject({
      code: "MESH_AGENT_MODULE",
      message: expect.stringContaining("no-such-agent.mjs"),
    });
    const empty = createMesh({ ...SMALL, agent: "data:text/javascript,export default {}" });
    await expect(empty).rejects.toThrow(/to export a behavior by default/);
    const byName = "data:text/javascript,export const valve = { init() {}, receive() {} }";
    await expect(createMesh({ ...SMALL, agent: byName })).rejects.toThrow(/set the option tree/);
  });

  test("an agent module in a default npm init package gets a hint on how to become an ES module", () => {
    const folder = mkdtempSync(join(tmpdir(), "mesh-common-"));
    try {
      writeFileSync(join(folder, "package.json"), '{ "type": "commonjs" }');
      writeFileSync(join(folder, "first.js"), 'import "node:fs";\nexport default {};');
      writeFileSync(join(folder, "second.js"), "export default {};");
      const agents = ["first.js", "second.js"].map((name) => join(folder, name));
      const body = `for (const agent of ${JSON.stringify(agents)})
        await createMesh({ ...options, agent }).catch(({ message }) => console.log(message));`;
      // In a separate process: in this one, TypeScript's loader accepts both forms.
      const run = spawnSync(process.execPath, ["--input-type=module", "-e", script(body)], {
        encoding: "utf8",
      });
      expect(run.stdout).toMatch(/^(agent: cannot import .*: npm pkg set type=module\n){2}$/);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });

  test("a module that fails on the workers alone fails the start, with its reason", async () => {
    const module = `
      import { isMainThread } from "node:worker_threads";
      if (!isMainThread) throw new Error("not here");
      export default { init() {}, receive() {} };
    `;
    const agent = `data:text/javascript,${encodeURIComponent(module)}`;
    await expect(createMesh({ ...SMALL, agent })).rejects.toThrow(/not here/);
  });

  test("message contents are logged only on request", async () => {
    const folder = mkdtempSync(join(tmpdir(), "mesh-log-"));
    const [asked, usual] = [join(folder, "asked.log"), join(folder, "usual.log")];
    for (const logFile of [asked, usual]) {
      const agent = agentModule("commanded");
      const logBodies = logFile === asked;
      await using mesh = await createMesh({ ...SMALL, agent, log: "info", logFile, logBodies });
      expect(await call(mesh, ONE, { do: "echo", value: "a secret" })).toBe("a secret");
    }
    const lines = readFileSync(asked, "utf8").trimEnd().split("\n");
    expect(lines.map((line) => JSON.parse(line))).toContainEqual(
      expect.objectContaining({ actor: ONE, message: { do: "echo", value: "a secret" } }),
    );
    expect(readFileSync(usual, { encoding: "utf8", flag: "a+" })).not.toContain("secret");
    rmSync(folder, { recursive: true });
  });

  test("a function gives each agent its module", async () => {
    const asked: string[] = [];
    const agent: MeshOptions["agent"] = (address) => {
      asked.push(address);
      return agentModule(address.startsWith("sector-1/") ? "ledger" : "commanded");
    };
    await using mesh = await createMesh({ ...SMALL, agent });
    expect(asked).toHaveLength(40);
    expect(await call(mesh, ONE, { do: "books" })).toMatchObject({ total: 0 });
    expect(await call(mesh, FAR, { do: "echo", value: 1 })).toBe(1);
    expect(mesh.select("puppet")).toHaveLength(30);
  });
});

describe("start", () => {
  test("progress rises to all agents, and then the mesh is running", async () => {
    const progress: { ready: number; total: number }[] = [];
    await using mesh = await startMesh("commanded", { onProgress: (each) => progress.push(each) });
    expect(progress.at(-1)).toEqual({ ready: 40, total: 40 });
    for (let i = 1; i < progress.length; i++)
      expect(progress[i]?.ready).toBeGreaterThanOrEqual(progress[i - 1]?.ready as number);
    expect(mesh.status()).toMatchObject({
      state: "running",
      agents: { total: 40, active: 40 },
      sectors: { total: 4, healthy: 4 },
    });
  });

  test("an aborted signal stops it before, during and after", async () => {
    await expect(
      startMesh("commanded", { signal: AbortSignal.abort(new Error("before")) }),
    ).rejects.toThrow("before");
    const during = new AbortController();
    const starting = startMesh("commanded", {
      signal: during.signal,
      onProgress: () => during.abort(new Error("during")),
    });
    await expect(starting).rejects.toThrow("during");
    const after = new AbortController();
    const mesh = await startMesh("commanded", { signal: after.signal });
    after.abort();
    await until("the stop", () => mesh.status().state === "stopped");
  });

  test("several meshes run independently in one process", async () => {
    await using first = await startMesh("commanded");
    await using second = await startMesh("commanded");
    first.tell(ONE, { do: "note", id: "first" });
    second.tell(ONE, { do: "note", id: "second" });
    expect(await call(first, ONE, { do: "seen" })).toEqual(["first"]);
    expect(await call(second, ONE, { do: "seen" })).toEqual(["second"]);
    await first.stop();
    expect(await call(second, FAR, { do: "echo", value: 1 })).toBe(1);
  });
});

describe("stop", () => {
  test("first handles in-flight messages, including those on lanes and in backlogs", async () => {
    const mesh = await startMesh("commanded");
    const states: MeshStatus["state"][] = [];
    mesh.on("state", (state) => states.push(state));
    const before = mesh.status().messages.handled;
    let accepted = 0;
    for (const ref of mesh.select("all")) {
      for (let id = 0; id < 100; id++)
        if (mesh.tell(ref, { do: "note", id }).status === "accepted") accepted++;
      mesh.tell(ref, { do: "dawdle", ms: 50, id: "slow" });
    }
    const asked = mesh.ask(FAR, { do: "sleep", ms: 100 });
    await mesh.stop();
    expect(accepted).toBe(4000);
    expect(await asked).toEqual({ state: 1, value: "slept" });
    const { messages, lost } = mesh.status();
    expect(messages.handled - before).toBe(4041);
    expect({ lost, inFlight: messages.inFlight, dead: messages.deadLettered }).toEqual({
      lost: 0,
      inFlight: 0,
      dead: 0,
    });
    expect(states).toEqual(["stopping", "stopped"]);
  });

  test("first handles messages waiting for capacity at the sender", async () => {
    const mesh = await startMesh("commanded", { mailbox: { maxMessages: 5 } });
    mesh.tell(FAR, { do: "dawdle", ms: 1_500, id: "busy" });
    await until("its turn", async () => (await mesh.inspect(FAR)).current !== undefined);
    for (let id = 0; id < 5; id++) mesh.tell(FAR, { do: "note", id });
    await until("its full mailbox", async () => (await mesh.inspect(FAR)).queue.depth === 5);
    const receipt = mesh.tell(FAR, { do: "note", id: 5 });
    expect(receipt.status).toBe("waiting");
    await mesh.stop();
    expect(await receipt).toBe("accepted");
    expect(mesh.status().messages.handled).toBe(7);
  });

  test("accepts nothing new, is idempotent, and notifies waiting callers", async () => {
    const mesh = await startMesh("commanded");
    const first = mesh.stop();
    expect(mesh.stop()).toBe(first);
    expect(mesh.tell(ONE, 1).status).toBe("rejected");
    await expect(mesh.ask(ONE, 1)).rejects.toMatchObject({ code: "MESH_STOPPED" });
    await expect(mesh.broadcast(1)).rejects.toMatchObject({ code: "MESH_STOPPED" });
    await first;
    await mesh.stop();
    expect(mesh.tell(ONE, 1).status).toBe("rejected");
    await expect(mesh.ask(ONE, 1)).rejects.toMatchObject({ code: "MESH_STOPPED" });
    expect(mesh.status()).toMatchObject({ state: "stopped", lost: 0 });
    expect(mesh.status().workers.map(({ state }) => state)).toEqual(["stopped", "stopped"]);
  });

  test("inspect, restart and kill fail immediately after the stop", async () => {
    const mesh = await startMesh("commanded");
    await mesh.stop();
    expect((await mesh.inspect(ONE)).state).toMatchObject({ unavailable: expect.any(String) });
    await expect(mesh.restart(ONE)).rejects.toMatchObject({ code: "MESH_STOPPED" });
    await expect(mesh.kill(ONE)).rejects.toMatchObject({ code: "MESH_STOPPED" });
  });

  test("with a hanging agent is bounded by its deadline and the grace period", async () => {
    // The watchdog and the ask outlast the test, so only the stop's own limits can end the hang.
    const mesh = await startMesh("event-loop", { watchdogMs: 600_000 });
    mesh.tell(ONE, { do: "hang" });
    const asked = mesh.ask(ONE, { do: "seen" }, { timeoutMs: 600_000 });
    const told = expect(asked).rejects.toMatchObject({ code: "MESH_STOPPED" });
    await until("the hang", () => mesh.status().workers[0]?.current !== undefined);
    // This turn would finish within the default deadline of 10 s.
    const slow = mesh.ask(FAR, { do: "slow", ms: 9_000, id: 1 }, { timeoutMs: 600_000 });
    const cutOff = expect(slow).rejects.toMatchObject({ code: "MESH_AGENT_FAILED" });
    await until("its turn", async () => (await mesh.inspect(FAR)).current !== undefined);
    await mesh.stop({ deadlineMs: 300 });
    await Promise.all([told, cutOff]);
    expect(mesh.status().state).toBe("stopped");
  });

  test("with a turn that outlasts the deadline rejects waiting messages, and counts every dead letter", async () => {
    const mesh = await startMesh("event-loop");
    const slow = mesh.ask(FAR, { do: "slow", ms: 60_000, id: 1 }, { timeoutMs: 60_000 });
    const ended = expect(slow).rejects.toMatchObject({ code: "MESH_AGENT_FAILED" });
    const behind = mesh.ask(FAR, { do: "seen" }, { timeoutMs: 60_000 });
    const refused = expect(behind).rejects.toMatchObject({
      code: "MESH_UNDELIVERABLE",
      message: expect.stringContaining("the mesh is stopping"),
    });
    await until("its turn", async () => (await mesh.inspect(FAR)).current !== undefined);
    await mesh.stop({ deadlineMs: 100 });
    await Promise.all([ended, refused]);
    expect(mesh.deadLetters.list({ reason: "mesh-stopping" })).toHaveLength(1);
    expect(mesh.status()).toMatchObject({ lost: 0, messages: { inFlight: 0, deadLettered: 1 } });
  });

  test("runs every agent's async `stopped` to completion", async () => {
    const folder = mkdtempSync(join(tmpdir(), "mesh-30k-"));
    const stopHookFile = join(folder, "stop-hooks");
    try {
      const mesh = await startMesh("event-loop", { agentOptions: { farewellFile: stopHookFile } });
      await mesh.stop();
      expect(readFileSync(stopHookFile, "utf8").trim().split("\n")).toHaveLength(40);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  test("await using stops at the end of the block", async () => {
    let outside: Mesh;
    {
      await using mesh = await startMesh("commanded");
      outside = mesh;
    }
    expect(outside.status().state).toBe("stopped");
  });

  test("is not blocked by a worker that is restarting", async () => {
    const mesh = await startMesh("commanded");
    for (const ref of mesh.select("all")) mesh.tell(ref, { do: "note", id: 1 });
    await mesh.kill("worker-1");
    await mesh.stop();
    expect(mesh.status()).toMatchObject({
      state: "stopped",
      lost: 0,
      messages: { inFlight: 0, handled: 40 },
    });
  });
});

describe("the process", () => {
  test("exits on its own after the stop, and not before", () => {
    const body = `
      const mesh = await createMesh(options);
      await mesh.ask("sector-1/cluster-1/agent-1", { do: "serve" });
      setTimeout(async () => { await mesh.stop(); console.log("stopped"); }, 300);
    `;
    const run = spawnSync(process.execPath, ["--input-type=module", "-e", script(body)], {
      encoding: "utf8",
      timeout: 30_000,
    });
    expect({ out: run.stdout, error: run.stderr, status: run.status }).toEqual({
      out: "stopped\n",
      error: "",
      status: 0,
    });
  });

  test("exits on its own after a failed start", () => {
    const body = `
      await createMesh({ ...options, signal: AbortSignal.timeout(1) }).catch((error) => console.log(error.name));
    `;
    const run = spawnSync(process.execPath, ["--input-type=module", "-e", script(body)], {
      encoding: "utf8",
      timeout: 30_000,
    });
    expect({ out: run.stdout, status: run.status }).toEqual({ out: "TimeoutError\n", status: 0 });
  });

  test("of an idle mesh uses almost no CPU time", async () => {
    // In a separate process, so that only its CPU time is measured.
    const body = `
      const mesh = await createMesh({ ...options, topology: { sectors: 100 } });
      let busyMs = Infinity;
      let turned = false;
      // It has something to do at first, and a machine may be slow; what loops is never done.
      for (let second = 0; busyMs >= 500 && second < 15; second++) {
        const before = process.cpuUsage();
        const turns = mesh.status().workers.map((worker) => worker.turns);
        await new Promise((resolve) => setTimeout(resolve, 1000));
        const { user, system } = process.cpuUsage(before);
        busyMs = (user + system) / 1000;
        turned = mesh.status().workers.some((worker, i) => worker.turns !== turns[i]);
      }
      const { agents } = mesh.status();
      console.log(JSON.stringify({ busyMs, agents, turned }));
      await mesh.stop();
    `;
    const child = spawn(process.execPath, ["--input-type=module", "-e", script(body)], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    let out = "";
    child.stdout.on("data", (chunk) => {
      out += chunk;
    });
    const status = await new Promise((resolve) => child.once("exit", resolve));
    expect(status).toBe(0);
    const idle = JSON.parse(out) as {
      busyMs: number;
      turned: boolean;
      agents: { active: number };
    };
    expect(idle).toMatchObject({ turned: false, agents: { active: 30_000 } });
    // A guard against a busy loop, not a benchmark: half a core.
    expect(idle.busyMs).toBeLessThan(500);
  });
});

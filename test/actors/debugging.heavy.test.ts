// Errors keep their details, stray errors do no harm, `cleanup` runs, and an abort reaches the agent.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { serveMesh } from "../../console/cli/serve-mesh.ts";
import {
  agentModule,
  call,
  createMesh,
  SMALL,
  settled,
  startMesh,
  until,
} from "../support/mesh.ts";

const ONE = "sector-1/cluster-1/agent-1";
const NEAR = "sector-1/cluster-1/agent-2";
const FAR = "sector-4/cluster-1/agent-1";
const PATIENT = { timeoutMs: 60_000 };
const TINY = {
  ...SMALL,
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 },
  workers: 1,
};
const BILLING = {
  name: "TypeError",
  message: "fetch failed",
  code: "E_BILL",
  stack: expect.stringMatching(/debugged-agent\.mjs:\d+/),
  cause: expect.objectContaining({ code: "ECONNREFUSED", message: "connection refused" }),
};

const directory = mkdtempSync(join(tmpdir(), "mesh-debugging-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function file(name, text) {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

const failureOf = (mesh, message) => mesh.ask(ONE, message, PATIENT).catch((error) => error);
const eventsOf = (mesh, agent) => call(mesh, agent, { do: "events" });
const job = (name) => ({ do: "job", name });
const begun = (mesh, name) => until(name, () => call(mesh, NEAR, { do: "isAt", name }));

describe.each([
  ["on a worker", agentModule("debugged")],
  [
    "in an isolated process",
    {
      module: agentModule("debugged"),
      isolation: "process",
      allowWithoutNamespaces: true,
      turnMs: 60_000,
    },
  ],
])("an agent %s", (_, agent) => {
  test("fails with its error's details for the caller, the log and inspect", async () => {
    const logFile = join(directory, `${typeof agent.module}.log`);
    await using mesh = await createMesh({ ...TINY, agent, log: "warn", logFile });
    const error = await failureOf(mesh, { do: "fail" });
    expect(error.code).toBe("MESH_AGENT_FAILED");
    expect(error.cause).toBeInstanceOf(TypeError);
    expect(error.cause).toMatchObject({ ...BILLING, status: 503 });
    await until("the incident", () => mesh.incidents().length > 0);
    expect((await mesh.inspect(ONE)).incidents[0].exception).toMatchObject(BILLING);
    const lines = readFileSync(logFile, "utf8")
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(lines.find(({ subject }) => subject === ONE).exception).toMatchObject(BILLING);
    // The new incarnation has waited for the asynchronous cleanup.
    expect(await eventsOf(mesh, ONE)).toEqual(["open", "failed E_BILL", "open"]);
  });

  test("leaves stray errors that are reported once each and harm no other turn", async () => {
    await using mesh = await createMesh({ ...TINY, agent });
    const innocent = mesh.ask(ONE, job("pay"), PATIENT);
    await begun(mesh, "pay");
    await call(mesh, NEAR, { do: "stray" });
    await until("both incidents", () => mesh.incidents().length >= 2);
    await call(mesh, NEAR, { do: "open", name: "pay" });
    expect(await innocent).toEqual({ state: 1, value: "pay" });
    const exception = { stack: expect.stringContaining("debugged-agent.mjs:") };
    expect(mesh.incidents()).toMatchObject([
      { subject: "worker-1", decision: "continue", error: "RangeError: timer broke", exception },
      { subject: "worker-1", decision: "continue", error: "Error: forgotten await", exception },
    ]);
    expect(mesh.status().restarts).toEqual({ agents: 0, workers: 0 });
  });

  test("drops an aborted ask that is queued, and sees the abort of the running one", async () => {
    await using mesh = await createMesh({ ...TINY, agent });
    // With a snapshot, a turn that has changed nothing is rolled back without a hook.
    await eventsOf(mesh, ONE);
    const [running, waiting] = [new AbortController(), new AbortController()];
    const ask = (name, { signal }) =>
      mesh.ask(ONE, job(name), { ...PATIENT, signal }).catch((error) => error.name);
    const asks = [ask("a", running), ask("b", waiting)];
    const events = eventsOf(mesh, ONE);
    await begun(mesh, "a");
    waiting.abort();
    running.abort();
    expect(await Promise.all(asks)).toEqual(["AbortError", "AbortError"]);
    expect(await events).toEqual(["open", "begin a", "MESH_ABORTED a"]);
    await settled(mesh);
    expect(mesh.status()).toMatchObject({ messages: { expired: 2 }, restarts: { agents: 0 } });
  });

  test("cleans up a state that a rollback replaces", async () => {
    await using mesh = await createMesh({ ...TINY, agent });
    await call(mesh, ONE, { do: "count" });
    expect((await failureOf(mesh, { do: "refuse" })).code).toBe("NO");
    await until("the cleanup", async () => (await eventsOf(mesh, ONE)).length === 3);
    expect((await eventsOf(mesh, ONE)).sort()).toEqual(["open", "open", "rolled-back"]);
  });
});

describe("errors", () => {
  test("huge, circular and non-error values fit the smallest payload, and nest across workers", async () => {
    await using mesh = await startMesh("debugged", { maxPayloadBytes: 1024 });
    const huge = await failureOf(mesh, { do: "failHugely" });
    expect(huge.cause.message).toMatch(/^€+…$/);
    const text = await failureOf(mesh, { do: "failWith", value: "just text" });
    expect(text.cause).toMatchObject({ name: "NonError", message: "just text" });
    const nested = await failureOf(mesh, { do: "forward", to: FAR, message: { do: "fail" } });
    expect(nested.cause.code).toBe("MESH_AGENT_FAILED");
    await until("all incidents", () => mesh.incidents().length === 4);
    expect(mesh.status().restarts.workers).toBe(0);
  });

  test("HTTP clients get stacks only with the role operate", async () => {
    await using mesh = await createMesh({ ...TINY, agent: agentModule("debugged") });
    const post = async (tokenRole, command, body) => {
      await using server = await serveMesh(mesh, { tokenRole });
      const response = await fetch(`${server.origin}/v1/commands/${command}`, {
        method: "POST",
        headers: { authorization: `Bearer ${server.token}`, "content-type": "application/json" },
        body: JSON.stringify(body),
      });
      return await response.text();
    };
    const failed = await post("operate", "ask", { address: ONE, message: { do: "fail" } });
    expect(JSON.parse(failed).error.cause, failed).toMatchObject(BILLING);
    await until("the incident", () => mesh.incidents().length > 0);
    expect(await post("operate", "inspect", { address: ONE })).toContain("debugged-agent.mjs");
    const observed = await post("observe", "inspect", { address: ONE });
    expect(observed).toContain("ECONNREFUSED");
    expect(observed).not.toContain("debugged-agent.mjs");
    expect(mesh.incidents()[0].exception).toMatchObject(BILLING);
  });

  test("a stray fault inside the runtime replaces the worker, a misused context does not", async () => {
    const agent = file(
      "faulty.mjs",
      `export default {
        init() {},
        receive: (_, kind, ctx) => void setTimeout(kind === "misuse" ? ctx.stop : ctx.envelope.__lookupGetter__("originId").bind(null)),
      };`,
    );
    await using mesh = await createMesh({ ...TINY, agent });
    for (const [i, kind] of ["misuse", "fault"].entries()) {
      mesh.tell(ONE, kind);
      await until(kind, () => mesh.incidents().length > i);
    }
    expect(mesh.incidents().map(({ decision }) => decision)).toEqual([
      "replace-worker",
      "continue",
    ]);
  });

  test("stacks follow source maps without a flag", async () => {
    const map = { version: 3, sources: ["shop.ts"], names: [], mappings: "AAyCA" };
    const url = `data:application/json;base64,${btoa(JSON.stringify(map))}`;
    const code = 'export default { init() {}, receive() { throw new Error("x"); } };';
    const agent = file("shop.mjs", `${code}\n//# source${"MappingURL"}=${url}\n`);
    await using mesh = await createMesh({ ...TINY, agent });
    expect((await failureOf(mesh, 1)).cause.stack).toContain("shop.ts:42");
  });
});

describe("a start that fails", () => {
  test.each([
    ["a syntax error in an import", 'import "./broken.mjs";', /broken\.mjs:2\)/],
    ["an exception", '\n\nJSON.parse("{");', /load\.mjs:3:\d+\)/],
    ["a missing import", '\nimport "./absent.mjs";', /load\.mjs:2\)/],
  ])("names the file and line of %s", async (_, text, place) => {
    file("broken.mjs", "export const a = 1;\nlet b = ;");
    const error = await createMesh({ ...TINY, agent: file("load.mjs", text) }).catch((e) => e);
    expect(error).toMatchObject({
      code: "MESH_AGENT_MODULE",
      message: expect.stringMatching(place),
    });
  });

  test("rejects when no init succeeds, but not when a restart helps", async () => {
    const failing = (times) =>
      file(
        `init-${times}.mjs`,
        `let tries = 0;
        export default {
          init() { if (++tries <= ${times}) throw Object.assign(new Error("no database"), { code: "E_DB" }); },
          receive() {},
          cleanup() { if (tries <= ${times}) process.exit(1); },
        };`,
      );
    const error = await createMesh({ ...TINY, agent: failing(1000) }).catch((e) => e);
    expect(error).toMatchObject({ code: "MESH_START_FAILED", cause: { code: "E_DB" } });
    expect(error.cause.stack).toContain("init-1000.mjs:3");
    await using mesh = await createMesh({ ...TINY, agent: failing(4) });
    expect((await mesh.ask(ONE, 1, PATIENT)).state).toBe(1);
    expect(mesh.status().restarts.workers).toBe(0);
  });
});

test("cleanup gets the reason, once per state, including on reload and mesh stop", async () => {
  const notes = file("notes", "");
  const source = (version) => `import { appendFileSync } from "node:fs";
    let made = 0;
    export default {
      init: () => ({ id: "${version}" + ++made }),
      snapshot: () => 0,
      restore: () => ({ id: "${version}" + ++made }),
      receive(_, message, ctx) { if (message === "stop") ctx.stop(); },
      async cleanup({ id }, { reason }) {
        await null;
        appendFileSync(${JSON.stringify(notes)}, id + " " + reason + ", ");
        if (reason === "killed") throw new Error("harms nobody");
      },
    };`;
  const agent = file("noting.mjs", source("a"));
  const mesh = await createMesh({ ...TINY, agent });
  await mesh.kill(ONE);
  await call(mesh, ONE, "up");
  await mesh.restart(ONE);
  await call(mesh, ONE, "stop");
  await mesh.restart(ONE);
  file("noting.mjs", source("b"));
  await mesh.reload("noting.mjs", { windowMs: 0 });
  await mesh.stop();
  expect(readFileSync(notes, "utf8")).toBe(
    "a1 killed, a3 restarted, a4 stopped, a5 reloaded, a2 reloaded, b2 shutdown, b1 shutdown, ",
  );
});

describe("an abort", () => {
  test.each([
    ["the same worker", "sector-2/cluster-1/agent-1"],
    ["another worker", FAR],
  ])("of a delegation is passed on by an agent on %s", async (_, to) => {
    await using mesh = await startMesh("debugged");
    const controller = new AbortController();
    await eventsOf(mesh, ONE);
    const task = { do: "forward", to: ONE, message: job("deep") };
    const delegated = mesh
      .delegate(task, { to, signal: controller.signal })
      .catch((error) => error);
    await begun(mesh, "deep");
    controller.abort("enough");
    expect(await delegated).toBe("enough");
    expect(await eventsOf(mesh, ONE)).toEqual(["open", "begin deep", "MESH_ABORTED deep"]);
    await settled(mesh);
    expect(mesh.status().restarts.agents).toBe(0);
  });

  test("drops asks that are in flight or waiting for capacity, and keeps the others in order", async () => {
    const agent = agentModule("debugged");
    await using mesh = await createMesh({ ...TINY, agent, mailbox: { maxMessages: 8 } });
    const held = mesh.ask(ONE, job("held"), PATIENT);
    await begun(mesh, "held");
    const kept = [];
    for (let i = 0; i < 40; i++) {
      const controller = new AbortController();
      const asked = mesh.ask(ONE, { do: "count" }, { ...PATIENT, signal: controller.signal });
      if (i % 4 === 0) kept.push(asked);
      else {
        asked.catch(() => {});
        controller.abort();
      }
    }
    await call(mesh, NEAR, { do: "open", name: "held" });
    await held;
    const counts = (await Promise.all(kept)).map(({ value }) => value);
    expect(counts).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    await settled(mesh);
    expect(mesh.status().messages.expired).toBe(30);
  });
});

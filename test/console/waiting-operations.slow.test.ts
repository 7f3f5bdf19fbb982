// Scheduling, listing, cancelling and resuming operations from the consoles, on real threads.
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { serveMesh } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";
import { BIN, environmentOf, Program } from "../support/program.ts";

const TREE = { line: { clusters: 3, agents: { relay: 2 } } };
const RELAY = "line-1/relay-2";

async function plant(dataDir = newDirectory()) {
  const logFile = join(dataDir, "mesh.log");
  const options = { agent: agentModule("switch"), tree: TREE, log: "info", logFile };
  const mesh = await openMesh({ ...options, dataDir });
  const run = async (line) => {
    const { code, stdout, stderr } = await commandLine(dataDir, line);
    return { code, text: stderr + stdout };
  };
  const page = async (line) => (await run(line)).text;
  const schedule = async (id, more = {}) => {
    mesh.cascade({ id, payload: id, at: "in 1h", ...more }).catch(() => {});
    await until("it is listed", () => ids().includes(id));
  };
  const ids = () => mesh.operations.list().map(({ id }) => id);
  const json = async (line) => JSON.parse(await page(`${line} --json`));
  const log = () => readFileSync(logFile, "utf8");
  return { mesh, dataDir, run, page, json, schedule, ids, log };
}

function attach(dataDir, terminal = true) {
  const person = new Person({ cwd: dataDir, terminal, env: { MESH_DATA: dataDir } });
  return { person, session: person.run("attach") };
}

describe("operations", () => {
  test("lists by T, shows in status, and cancels with an audit entry", async () => {
    const { page, run, json, schedule, ids } = await plant();
    expect(await page("operations")).toBe("no operation waits or runs\n");
    expect(await page("status")).not.toContain("Waiting");
    await schedule("late", { at: "in 2h", verb: "observe" });
    await schedule("shed", { aheadMs: 500 });
    expect(await page("operations")).toMatch(
      /\nshed +sync cascade +waiting +\S+Z \(in .*\) +500ms +6 +0 +0 +yes\nlate +observe .* no\n$/,
    );
    expect(await page("status")).toMatch(/Waiting operations: 2.*\n.*Next: shed at /);
    expect((await json("status")).waitingOperations).toMatchObject({ next: { id: "shed" } });
    expect(await page("operations cancel shed --dry-run")).toContain(
      "cancels shed, a cascade of 6",
    );
    expect(ids()).toEqual(["shed", "late"]);
    expect(await page("operations cancel shed")).toBe("cancelled shed; no agent has acted\n");
    expect(ids()).toEqual(["late"]);
    expect(await page("audit")).toMatch(/operations .*cancel.*shed/);
    expect((await run("operations cancel shed")).code).toBe(1);
    expect((await run("operations cancel shed --dry-run")).code).toBe(1);
    expect((await run("operations cancel")).code).toBe(2);
  });

  test("over HTTP, an observer lists and an operator cancels", async () => {
    const { mesh, schedule, ids } = await plant();
    await schedule("shed");
    const post = async (tokenRole, name, body) => {
      const server = await serveMesh(mesh, { tokenRole });
      onTestFinished(() => server.close());
      const url = Object.assign(new URL(server.url), { pathname: `/v1/commands/${name}` });
      const headers = { "content-type": "application/json" };
      const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
      return { ...(await response.json()), code: response.status };
    };
    const cancel = { action: "cancel", id: "shed" };
    expect((await post("observe", "operations", {})).operations).toHaveLength(1);
    expect((await post("observe", "operations", cancel)).code).toBe(403);
    expect(await post("operate", "operations", cancel)).toMatchObject({ id: "shed", acted: 0 });
    expect((await post("operate", "operations", cancel)).code).toBe(404);
    expect(ids()).toEqual([]);
    const select = ["line-1", "line-3/relay-1"];
    expect((await post("operate", "forecast", { select })).selected).toBe(3);
    expect((await post("operate", "forecast", { select: [] })).code).toBe(400);
  });
});

test("--select takes a list, and a value with a comma stays whole", async () => {
  const { json, run } = await plant();
  const selected = async (flags) => (await json(`scatter --at now ${flags}`)).selected;
  expect(await selected("--select line-1,line-2/relay-1")).toBe(3);
  expect(await selected(`--select '["line-1", "line-2/relay"]'`)).toBe(4);
  expect((await run("scatter --select all --select line-2/relay")).text).toContain("given twice");
  expect(await selected("--select open,close")).toBe(6);
  expect((await json("scatter --select line-1,line-2 --dry-run")).agents.touched).toBe(4);
  expect((await json("broadcast 1 --select line-1,line-2")).selected).toBe(4);
  expect((await run("cascade --select line-1,lien-2")).text).toContain("lien-2");
});

describe("a distant T", () => {
  test("returns to a terminal's prompt, which shows the end and may leave", async () => {
    const { dataDir, ids, page } = await plant();
    const { person, session } = attach(dataDir);
    person.type(`cascade act '"shed"' --at in 10 minutes --select line-1`);
    await person.hears(/to cancel: operations cancel cascade-\w+/);
    person.type(`scatter --id="-it's" --at 'in 1h'`);
    await person.hears(/to cancel: operations cancel -- .*\n/);
    expect(await page("undo")).toContain("scatter cannot be undone");
    person.type(/to cancel: (operations cancel -- .*)/.exec(person.out)[1]);
    await person.hears(/-it's has ended: the operation -it's was cancelled/);
    person.type(".exit");
    expect(await session).toBe(0);
    expect(await page("operations")).toMatch(/cascade-\w+ +act cascade +waiting/);
    expect(ids()).toHaveLength(1);
  });

  test("may be scheduled more often than a connection has requests", async () => {
    const { dataDir, ids } = await plant();
    const { person, session } = attach(dataDir);
    for (let i = 0; i < 70; i++) person.type(`cascade --id plan-${i} --at in 1h`);
    person.type("cascade observe --id plan-0 --at in 1h", ".exit");
    await session;
    expect(ids()).toHaveLength(70);
    expect(person.talk).toMatch(/error: id: the operation plan-0 has not ended/);
  });

  test("keeps a script waiting; its hang-up cancels, and the log says why", async () => {
    const { dataDir, ids, log, page } = await plant();
    const words = ["cascade", "--id", "shed", "--at", "in", "1", "hour", "--data", dataDir];
    const script = new Program(dataDir, words);
    onTestFinished(() => void script.child.kill());
    await until("it is listed", () => ids().length === 1);
    script.child.kill("SIGHUP");
    await until("the log", () => /shed.*has hung up.*operation cancelled/.test(log()));
    expect([(await script.ended).out, ids()]).toEqual(["", []]);
    expect(await page("audit --json")).toContain("has hung up");
  });

  test("survives a stop of the app while a piped prompt waits for it", async () => {
    const { mesh, dataDir, ids } = await plant();
    const { person, session } = attach(dataDir, false);
    person.type("cascade --id shed --at in 1h");
    await until("it is listed", () => ids().length === 1);
    await mesh.stop();
    await session;
    expect(person.out).toBe("");
    const next = await plant(dataDir);
    await until("it is resumed", () => next.ids().includes("shed"));
  });

  // `script` of util-linux provides the terminal.
  test.runIf(process.platform === "linux")(
    "shows its result on a real terminal, whose hang-up cancels nothing that has returned",
    async () => {
      const { dataDir, ids } = await plant();
      const line = `"${process.execPath}" "${BIN}" attach --data "${dataDir}"`;
      const terminal = spawn("script", ["-qec", line, "/dev/null"], {
        env: environmentOf(dataDir),
      });
      onTestFinished(() => void terminal.kill("SIGKILL"));
      let screen = "";
      terminal.stdout.on("data", (chunk) => (screen += chunk));
      const shows = (pattern) => until(String(pattern), () => pattern.test(screen), 60_000);
      await shows(/mesh> /);
      terminal.stdin.write("cascade --id late --at in 1h\r");
      terminal.stdin.write("cascade --id soon --at in 15 seconds --strategy parallel\rinspect li");
      await shows(/soon has ended: .*cascade to 6 agents.*mesh> .*inspect li/s);
      terminal.stdin.write("\x15cascade --count 2 --id held --at in 1h\r");
      await until("the prompt waits", () => ids().includes("held"));
      terminal.kill("SIGKILL");
      await until("the hang-up", () => !ids().includes("held"));
      expect(ids()).toEqual(["late"]);
    },
    90_000,
  );
});

describe("cascade --resume", () => {
  const SHED = "--strategy parallel --at now --timeout 20s";

  async function unfinished(flags = SHED) {
    const made = await plant();
    await made.run(`route avoid ${RELAY}`);
    expect(await made.page(`cascade '"shed"' ${flags}`)).toContain("to finish: cascade --resume");
    return made;
  }

  const release = { payload: "release", at: "now" };
  test.each([
    ["broadcast", (mesh) => mesh.broadcast("release")],
    ["scatter-gather", (mesh) => mesh.scatterGather(release, { select: RELAY })],
    ["cascade", (mesh) => mesh.cascade({ ...release, id: "same" }, { strategy: "parallel" })],
  ])("is refused after the app's %s", async (kind, later) => {
    const { mesh, page, run } = await unfinished(`${SHED} --id same`);
    await run(`route allow ${RELAY}`);
    await later(mesh);
    expect(await page("cascade --resume")).toContain(`a later ${kind} has reached ${RELAY}`);
  });

  test("is refused after an operation that skipped the agent too, or the app's resume", async () => {
    const { mesh, page, run } = await plant();
    await run(`route avoid ${RELAY}`);
    const earlier = await mesh.scatterGather(release);
    await run(`cascade '"shed"' ${SHED}`);
    await run("broadcast 1");
    expect(await page("cascade --resume")).toContain("a later broadcast has reached");
    await run(`cascade '"shed"' ${SHED}`);
    await run(`route allow ${RELAY}`);
    await earlier.resume();
    expect(await page("cascade --resume")).toContain("a later scatter-gather has reached");
  });

  test("may come before a waiting operation, but not after it", async () => {
    const { page, run, schedule } = await unfinished();
    await run(`route allow ${RELAY}`);
    await schedule("cancelled");
    await run("operations cancel cancelled");
    await schedule("release");
    expect(await page("cascade --resume --at in 2h")).toMatch(/is about to reach.*\(release\)/);
    expect(await page("cascade --resume")).toMatch(/^READY resumed/);
  });

  test("does not take the phases of a priority-first cascade for later operations", async () => {
    const { page, run } = await unfinished("--strategy priority-first --window 20s");
    await run(`route allow ${RELAY}`);
    expect(await page("cascade --resume")).toContain("resumed sync priority-first cascade to 1");
  });

  test("is not suggested for agents that refuse, or again after it has not helped", async () => {
    const { page } = await plant();
    const refused = await page(`cascade '{"refusedBy": "${RELAY}"}' ${SHED}`);
    expect(refused).toContain(`1 agent left out (${RELAY}); all refused`);
    expect(await page(`cascade '{"failsAt": "${RELAY}"}' ${SHED}`)).toContain("cascade --resume");
    const again = await page("cascade --resume");
    expect(again).toContain("the resume finished none of them");
    expect(refused + again).not.toContain("--resume");
  });
});

test("mesh.live follows the operation that runs, however many wait", async () => {
  const { mesh, schedule } = await plant();
  await mesh.cascade({ payload: 1, at: "now" }, { select: "line-1", strategy: "parallel" });
  const marks = () => {
    const cells = new Uint8Array(mesh.topology.agents);
    mesh.live.cells("operation", cells);
    return cells.filter((mark) => mark !== 0).length;
  };
  // More than the marks can tell apart.
  for (let i = 40; i > 0; i--) await schedule(`plan-${i}`, { at: `in ${i}h` });
  expect(marks()).toBe(2);
  const { operationId } = await mesh.scatterGather({ payload: 2, at: "now" });
  expect((await mesh.traces.operation("last")).operationId).toBe(operationId);
  expect(marks()).toBe(6);
  for (let i = 1; i <= 40; i++) {
    const [next] = mesh.live.operations();
    expect(next).toMatchObject({ id: `plan-${i}`, isWaiting: true });
    expect(next.agents).toMatchObject({ planned: 6, sent: 0, ready: 0 });
    await mesh.operations.cancel(next.id);
  }
  expect(mesh.live.endedOperations().at(-1).agents).toMatchObject({ planned: 6, sent: 0 });
  const near = mesh.scatterGather({ id: "near", payload: 3, at: "in 2s" });
  await schedule("far");
  expect(mesh.live.operations().map(({ id }) => id)).toEqual(["near", "far"]);
  await near;
});

test("named agents are selected by a JSON list, and resumed", async () => {
  const dataDir = newDirectory();
  const kinds = new URL("../agents/console-kinds.mjs", import.meta.url);
  await openMesh({ kinds, maxActive: 64, dataDir });
  const page = async (line) => {
    const { stdout, stderr } = await commandLine(dataDir, line);
    return stderr + stdout;
  };
  const set = "cascade set red --strategy parallel --at now --timeout 20s";
  for (const key of ["a,b", "c", "d"]) await page(`ask lamp:${key} set blue`);
  expect(await page(`${set} --select lamp:a,b`)).toContain("cascade to 1 agent\n");
  expect(await page(`${set} --select '["lamp:c", "sector-1"]'`)).toMatch(/^error: /);
  await page("route avoid lamp:c");
  expect(await page(`${set} --select '["lamp:a,b", "lamp:c"]'`)).toContain("(lamp:c); to finish");
  await page("route allow lamp:c");
  await page(`${set} --select lamp:d`);
  expect(await page("cascade --resume --dry-run")).toContain("(lamp:c)");
  await page("broadcast set green --select lamp:*");
  expect(await page("cascade --resume")).toContain("a later broadcast has reached lamp:c");
});

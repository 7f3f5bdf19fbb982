// A machine that boots with a wrong date, which is corrected while the mesh runs.
import { execFile } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { BIN } from "../support/program.ts";
import { projectWith } from "../support/project.ts";

const DAY_MS = 86_400_000;
const PRELOAD = new URL("../support/stale-clock.mjs", import.meta.url);

const AGENT = `export default {
  capabilities: ["valve"],
  init: () => ({ total: 0 }),
  async receive(state, message, ctx) {
    if (message.fail) throw new Error("broken sensor");
    if (message.conflict) return { state: -1, conflict: { type: "DATA_CONTRADICTION", expected: 1, received: 2 } };
    if (message.next) return ctx.ask(message.next, {});
    state.total += message.add ?? 0;
    return { state: 1, value: state.total };
  },
  act() {},
  snapshot: (state) => state.total,
  restore: (total) => ({ total }),
};`;

/** A project whose programs run with a clock that is `behindMs` behind. Each prints one JSON value. */
function machine(files = {}) {
  const { directory } = projectWith({ "agent.js": AGENT, ...files });
  async function node(behindMs, ...args) {
    const env = { ...process.env, BEHIND_MS: `${behindMs}`, NODE_OPTIONS: `--import ${PRELOAD}` };
    const options = { cwd: directory, env, timeout: 90_000, maxBuffer: 2 ** 26 };
    return (await promisify(execFile)(process.execPath, args, options)).stdout;
  }
  async function boot(behindMs, options, program) {
    const main = `import { setTimeout as sleep } from "node:timers/promises";
      import { createMesh } from "mesh-30k";
      const [ONE, TWO] = ["sector-1/cluster-1/agent-1", "sector-2/cluster-1/agent-1"];
      const topology = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 };
      const until = async (isTrue) => { while (!(await isTrue())) await sleep(20); };
      const start = (more) => createMesh({ agent: "./agent.js", topology, workers: 2, watchdogMs: 60000, dataDir: "data", log: "warn", ...more });
      const mesh = await start(${options});
      const print = (value) => console.log(JSON.stringify(value));
      ${program}
      await mesh.stop();`;
    writeFileSync(join(directory, "main.js"), main);
    return JSON.parse((await node(behindMs, "main.js")) || "null");
  }
  return { directory, node, boot };
}

/** Every number or ISO text in a value that could be a date of these years, with its path. */
function datesIn(value, path = "") {
  if (typeof value === "object" && value !== null)
    return Object.entries(value).flatMap(([key, each]) => datesIn(each, `${path}.${key}`));
  const ms = /^\d{4}-\d\d-\d\dT/.test(value) ? Date.parse(value) : value;
  return typeof ms === "number" && Math.abs(ms - Date.now()) < 365 * DAY_MS ? [[path, ms]] : [];
}

test.each([3 * DAY_MS, -3 * DAY_MS])(
  "after a boot that was %d ms behind, nothing shows the wrong date, and health shows the step",
  async (behindMs) => {
    const shown = await machine().boot(
      behindMs,
      "{ heartbeatMs: 100, control: true }",
      `await mesh.ask(TWO, { fail: true }).catch(() => {});
      setClock();
      const events = [];
      for (const name of ["incident", "deadLetter", "circuit", "mode", "frozen"])
        mesh.on(name, (event) => events.push({ [name]: event }));
      await mesh.ask(ONE, { fail: true }).catch(() => {});
      await mesh.ask(ONE, { conflict: true });
      mesh.tell(TWO, { fail: true }, { durable: true });
      const cascade = await mesh.cascade({ payload: {}, at: "in 1s" });
      await mesh.ask(ONE, { next: TWO });
      await until(() => mesh.logs().some(({ message }) => message.includes("wall clock was set")));
      await mesh.inbox.open({ text: "Continue?", withinMs: 60000 });
      await mesh.route.avoid("sector-2/cluster-1/agent-2");
      await mesh.circuits.trip("sector-2");
      const { promisify } = await import("node:util");
      const run = promisify((await import("node:child_process")).execFile);
      const health = await run(process.execPath, [${JSON.stringify(BIN)}, "health", "--json", "--data", "data"]).catch((failed) => failed);
      const seen = {
        cascade: { ...cascade, plans: [...(cascade.plans?.() ?? [])] },
        health: JSON.parse(health.stdout),
        backup: await mesh.backup(),
        incidents: mesh.incidents(),
        letters: mesh.deadLetters.list(),
        conflicts: await mesh.conflicts.list(),
        inbox: await mesh.inbox.list(),
        routes: mesh.route.list(),
        circuits: mesh.circuits.list(),
        mode: mesh.mode.status(),
        agents: await mesh.listAgents(),
        inspection: await mesh.inspect(ONE),
        why: await mesh.why(ONE),
        sectors: mesh.sectors(),
        clusters: mesh.clusters("sector-1"),
        stats: mesh.stats(),
        kpis: { ...mesh.kpis(), monthly: undefined },
        trace: await mesh.traces.of(TWO),
        operation: await mesh.traces.operation("last"),
        history: await mesh.traces.history(),
        ended: mesh.live.endedOperations(),
        part: await mesh.freeze("sector-1"),
        frozen: await mesh.freeze(),
        status: mesh.status(),
        events,
      };
      print(seen);`,
    );
    const dates = datesIn(shown);
    expect(dates.length).toBeGreaterThan(60);
    expect(dates.filter(([, ms]) => Math.abs(ms - Date.now()) > DAY_MS)).toEqual([]);
    expect(shown.status.clockStep.byMs / behindMs).toBeCloseTo(1);
    expect(JSON.stringify(shown.health.lines)).toContain(
      `set ${behindMs > 0 ? "forward" : "back"} by`,
    );
  },
);

test("durable messages from before and after a step keep their time through two restarts", async () => {
  const { boot } = machine();
  const tell = (add) => `mesh.tell(ONE, { add: ${add} }, { durable: true, ttlMs: 3600000 });`;
  const stored = `await mesh.journal.flushed();`;
  await boot(
    3 * DAY_MS,
    "",
    `await mesh.freeze("sector-1"); ${tell(1)} await sleep(100); ${stored}
    const { batches } = mesh.status().journal;
    setClock();
    await until(() => mesh.status().journal.batches > batches);
    ${tell(10)} await sleep(100); ${stored} process.exit();`,
  );
  // A start that fails before any turn, and one that handles them.
  await boot(0, "{ onProgress: () => process.exit() }", "");
  expect(await boot(0, "", "print((await mesh.ask(ONE, {})).value);")).toBe(11);
});

test("an operation in a snapshot from after a step is resumed with the time that it had left", async () => {
  const leftMs = await machine().boot(
    3 * DAY_MS,
    "{ dataDir: undefined }",
    `setClock();
    mesh.cascade({ payload: {}, at: "in 10m" }).catch(() => {});
    await until(() => mesh.live.operations().length > 0);
    const { cut } = await mesh.liveCut();
    const next = await start({ dataDir: undefined, from: cut });
    await until(() => next.live.operations().length > 0);
    print(next.live.operations()[0].arrivalMs - Date.now());
    process.exit();`,
  );
  expect(leftMs).toBeGreaterThan(8 * 60_000);
  expect(leftMs).toBeLessThan(11 * 60_000);
});

test.each([
  ["forward by 40 years", 40 * 365 * DAY_MS],
  ["back by 3 days", -3 * DAY_MS],
])("signed lanes refuse nothing when the clock is set %s", async (_, behindMs) => {
  const { answered, asked, refused } = await machine().boot(
    behindMs,
    '{ trust: "all" }',
    `let [asked, answered] = [0, 0];
    setClock();
    for (const endMs = performance.now() + 1500; performance.now() < endMs; asked++)
      answered += (await mesh.ask(ONE, { next: TWO }, { timeoutMs: 20000 })).state;
    print({ asked, answered, refused: mesh.status().trust.refused });`,
  );
  expect(answered).toBe(asked);
  expect(Object.values(refused).filter(Boolean)).toEqual([]);
});

test("a token is valid by the corrected date", async () => {
  const { node, boot } = machine();
  await node(
    4 * DAY_MS,
    BIN,
    ..."keys init --data data --sectors 2 --clusters 1 --agents 2".split(" "),
  );
  const grant = 'mesh.trust.grant({ to: ONE, capabilities: ["valve"] })';
  const token = await boot(0, "", `print([...${grant}]);`);
  const { before, after, own } = await boot(
    3 * DAY_MS,
    "",
    `const read = () => mesh.trust.read(Uint8Array.from(${JSON.stringify(token)}));
    const before = read();
    setClock();
    print({ before, after: read(), own: mesh.trust.read(${grant}) });`,
  );
  expect(before.fault).toBe("not-yet");
  expect(after.fault).toBeUndefined();
  expect(Math.abs(own.notBeforeMs - Date.now())).toBeLessThan(DAY_MS);
});

test("an HTTP agent gets its deadline, T and signature by the corrected date", async () => {
  const requests = await machine().boot(
    3 * DAY_MS,
    "{ dataDir: undefined }",
    `const requests = [];
    const server = (await import("node:http")).createServer(async (request, response) => {
      const body = await (await import("node:stream/consumers")).text(request);
      if (body.includes("deadlineMs"))
        requests.push({ ...JSON.parse(body), signedMs: 1000 * request.headers["webhook-timestamp"] });
      response.setHeader("content-type", "application/json").end('{"state":1}');
    });
    await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
    const http = { url: "http://127.0.0.1:" + server.address().port, secret: "whsec_" + btoa("x".repeat(32)) };
    const outside = await start({ agent: { http }, dataDir: undefined, topology: { total: 1 }, workers: 1 });
    setClock();
    await outside.cascade({ payload: {}, at: "in 3s" });
    print(requests);
    process.exit();`,
  );
  const [{ deadlineMs, operation, signedMs }] = requests;
  for (const ms of [deadlineMs, operation.arrivalMs, signedMs])
    expect(Math.abs(ms - Date.now())).toBeLessThan(DAY_MS);
});

test("`restore --latest` takes the backup that was made last, whatever the clock showed", async () => {
  const { directory, node, boot } = machine();
  const addAndBackUp = (add) =>
    `await mesh.ask(ONE, { add: ${add} }); await mesh.backup({ to: "backups" });`;
  await boot(0, "", addAndBackUp(1));
  await boot(DAY_MS, "", addAndBackUp(100));
  const [older] = readdirSync(join(directory, "backups")).sort();
  const { backups } = JSON.parse(
    await node(0, BIN, ..."backup list --to backups --json".split(" ")),
  );
  expect(backups.map(({ counter }) => counter)).toEqual([2, 1]);
  expect(backups[0].path).toContain(older);

  await node(0, BIN, ..."restore backups --latest --data restored".split(" "));
  expect(await boot(0, '{ dataDir: "restored" }', "print((await mesh.ask(ONE, {})).value);")).toBe(
    101,
  );
  await expect(node(0, BIN, ..."restore data --latest --data other".split(" "))).rejects.toThrow(
    "expected a directory with backups",
  );
});

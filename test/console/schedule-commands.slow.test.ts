// The command line and HTTP on a real mesh, after a downtime and after a wrong clock.
import { expect, onTestFinished, test } from "vitest";
import { serveMesh } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, until } from "../support/mesh.ts";
import { dailySchedule, runDaysAhead } from "../support/wrong-date.ts";

/** A mesh whose previous process had its clock `days` ahead. */
async function plantAfter(days) {
  const options = {
    agent: agentModule("switch"),
    tree: { line: { agents: { relay: 2 } } },
    schedules: { dim: dailySchedule("dim") },
    dataDir: newDirectory(),
  };
  await runDaysAhead(days, options);
  const mesh = await openMesh(options);
  await until("its next occurrence is listed", () =>
    mesh.operations.list().some(({ arrivalMs }) => arrivalMs > Date.now()),
  );
  const run = async (line) => {
    const { code, stdout, stderr } = await commandLine(options.dataDir, line);
    return [code, stderr + stdout];
  };
  const serve = async (tokenRole) => {
    const server = await serveMesh(mesh, { tokenRole });
    onTestFinished(() => server.close());
    return (pathname, init) => fetch(Object.assign(new URL(server.url), { pathname }), init);
  };
  return { mesh, run, serve };
}

const printed = (code, pattern) => [code, expect.stringMatching(pattern)];
const probesOf = (get) =>
  Promise.all(["/healthz", "/readyz"].map(async (path) => (await get(path)).status));

test("after a downtime, the commands and the metrics report the miss, and the probes do not", async () => {
  const { run, serve } = await plantAfter(-3);
  expect(await run("operations")).toEqual(printed(0, /\ndim@.* missed: the window ended/));
  const { schedules } = JSON.parse((await run("operations --json"))[1]);
  expect(schedules).toMatchObject([{ name: "dim", last: { miss: expect.any(String) } }]);
  expect(await run("health")).toEqual(printed(1, /attention +schedules +dim at .* missed: /));
  const get = await serve("observe");
  expect(await probesOf(get)).toEqual([200, 200]);
  const metrics = await (await get("/metrics")).text();
  expect(metrics).toContain('mesh_schedule_quorums_missed_total{schedule="dim"} 3\n');
  expect(metrics).toContain('mesh_schedule_failing{schedule="dim"} 1\n');
});

test("operations reset continues a silent schedule, with a dry run and an audit entry", async () => {
  const { run } = await plantAfter(5);
  const critical = printed(
    1,
    /critical +silent schedules +dim until .*\n +→ operations reset dim\n/,
  );
  expect(await run("operations reset dim --dry-run")).toEqual(printed(0, /continues dim from now/));
  expect(await run("health")).toEqual(critical);
  expect(await run("operations reset dim")).toEqual([0, "reset dim; it continues from now\n"]);
  expect((await run("health"))[1]).not.toContain("silent");
  expect(await run("audit")).toEqual(printed(0, /operations .*reset.*dim/));

  expect(await run("operations reset dim")).toEqual(printed(2, /needs no reset/));
  expect(await run("operations reset dim --dry-run")).toEqual(printed(0, /is refused unless/));
  for (const flag of ["", "--dry-run"])
    expect(await run(`operations reset dum ${flag}`)).toEqual(printed(2, /a declared schedule/));
  expect(await run("operations reset")).toEqual(printed(2, /needs a schedule's name/));
  expect((await run("operations --dry-run"))[0]).toBe(0);
});

test("over HTTP, an operator resets and an observer cannot, and the probes stay green", async () => {
  const { mesh, serve } = await plantAfter(5);
  const [observer, operator] = [await serve("observe"), await serve("operate")];
  const reset = async (send, more = {}) => {
    const body = JSON.stringify({ action: "reset", id: "dim", ...more });
    const headers = { "content-type": "application/json" };
    return (await send("/v1/commands/operations", { method: "POST", headers, body })).status;
  };
  expect(await probesOf(observer)).toEqual([200, 200]);
  expect([await reset(observer), await reset(observer, { dryRun: true })]).toEqual([403, 200]);
  expect(mesh.operations.schedules()[0].silentUntilMs).toBeGreaterThan(Date.now());
  expect([await reset(operator, { id: "dum" }), await reset(operator)]).toEqual([400, 200]);
  expect(mesh.operations.schedules()).toEqual([{ name: "dim" }]);
});

// Stored operations and schedules, opened by programs whose clock says that it is the day of the fixtures.
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { agentModule } from "../support/mesh.ts";
import { PUMPS, PumpNodes } from "../support/node-operations.ts";
import { projectWith } from "../support/project.ts";

const PRELOAD = new URL("../support/stale-clock.mjs", import.meta.url);
const LAMP = `import { defineKind } from "mesh-30k";
export const lamp = defineKind({ state: () => ({ count: 0 }), actions: { add: (ctx, by) => (ctx.state.count += by) } });`;

/** Runs `program` with a started `mesh` at `time` of that `day` of January 2099, and returns what it returns. */
async function runAt(
  time: string,
  options: string,
  program: string,
  { directory } = projectWith({ "lamp.js": LAMP }),
  day = "01",
) {
  const main = `import { setTimeout as sleep } from "node:timers/promises";
    import { createMesh, readCut } from "mesh-30k";
    const tree = { feeder: { clusters: 2, agents: { charger: 5 } } };
    const mesh = await createMesh({ agent: "${agentModule("charger")}", tree, workers: 1, watchdogMs: 60_000, log: "silent", ${options} });
    const ids = () => mesh.operations.list().map(({ id }) => id);
    const issue = (id, time) =>
      mesh.cascade({ id, payload: id, at: new Date("2099-01-01T" + time + "Z") }, { windowMs: 3_600_000 }).then(({ ready }) => ready, ({ code }) => code);
    const actsOf = async (name) => (await mesh.ask(name, "read", { timeoutMs: 60_000 })).value;
    console.log(JSON.stringify(await (async () => { ${program} })()));
    await mesh.stop();`;
  writeFileSync(join(directory, "main.js"), main);
  const behindMs = Date.now() - Date.parse(`2099-01-${day}T${time}Z`);
  const env = { ...process.env, BEHIND_MS: `${behindMs}`, NODE_OPTIONS: `--import ${PRELOAD}` };
  const run = promisify(execFile)(process.execPath, ["main.js"], {
    cwd: directory,
    env,
    timeout: 100_000,
  });
  return JSON.parse((await run).stdout);
}

test("operations that were journaled while they waited act once, or can be cancelled", async () => {
  const options = `dataDir: ${JSON.stringify(copyOfData("waiting-plan"))}`;
  const before = `const listed = ids();
    await mesh.operations.cancel("dim");
    return listed;`;
  expect(await runAt("12:00:00", options, before)).toEqual(["dusk", "dim"]);
  const atT = `while (ids().length > 0) await sleep(50);
    return [await issue("dim", "18:30:00"), await actsOf("feeder-2/charger-5")];`;
  expect(await runAt("17:59:57", options, atT)).toEqual(["MESH_CANCELLED", ["dusk"]]);
  const after = `return [await issue("dusk", "18:00:00"), ids(), await actsOf("feeder-2/charger-5")];`;
  expect(await runAt("18:40:00", options, after)).toEqual(["MESH_NOBODY_IN_TIME", [], ["dusk"]]);
});

test.each(["journal", "frozen file"])("the agenda of a %s opens whole", async (source) => {
  const project = projectWith({ "lamp.js": LAMP });
  writeFileSync(
    join(project.directory, "frozen"),
    gunzipSync(readFileSync(fixturePath("agenda/frozen.gz"))),
  );
  const options = `kinds: "./lamp.js", maxActive: 16,
    schedules: { dusk: { cron: "0 18 * * *", payload: "dusk" } },
    ${source === "journal" ? `dataDir: ${JSON.stringify(copyOfData("agenda"))}` : `from: await readCut("frozen")`}`;
  const program = `const isDue = ({ arrivalMs }) => arrivalMs < Date.now();
    while (mesh.operations.list().some((each) => isDue(each) && !each.missing)) await sleep(50);
    mesh.route.allow("feeder-2");
    while (mesh.operations.list().some(isDue)) await sleep(50);
    const lamp = await mesh.get("lamp", "porch").add(0);
    return [await actsOf("feeder-1/charger-1"), await actsOf("feeder-2/charger-1"), lamp, await issue("shed", "20:00:00"), ids()];`;
  expect(await runAt("18:40:00", options, program, project)).toEqual([
    ["noon", "dusk", "dim"],
    ["noon", "dusk"],
    11,
    "MESH_CANCELLED",
    ["dusk@2099-01-02T18:00:00.000Z"],
  ]);
});

/** The options of a release for a fixture `schedule-marks-…`. */
function releaseOf(dataDir: string, cron: string, more = ""): string {
  return `dataDir: ${JSON.stringify(dataDir)}, maxActive: 16, remoteKinds: { valve: { joinToken: "0123456789abcdef".repeat(2) } },
    schedules: { dose: { cron: "${cron}", payload: "dose", select: "charger" }, ${more} }`;
}

const AFTER_THE_START = `const ends = [];
  mesh.on("operationEnded", ({ id, result }) => ends.push([id, result?.ready]));
  while (mesh.operations.list().some(({ arrivalMs }) => arrivalMs < Date.now())) await sleep(50);
  await sleep(100);
  return [await actsOf("feeder-1/charger-1"), ends, ids(), mesh.incidents().length];`;

test.each([
  ["12:00:00", "0 6 * * *", "02T06:00"],
  ["12:00:00", "30 5 * * *", "02T05:30"],
  ["12:00:00", "30 6 * * *", "02T06:30"],
])(
  "a schedule whose mark of the first format has run does not repeat at %s with %s",
  async (time, cron, next) => {
    const options = releaseOf(copyOfData("schedule-marks-1"), cron);
    const expected = [["dose"], [], [`dose@2099-01-${next}:00.000Z`], 0];
    expect(await runAt(time, options, AFTER_THE_START)).toEqual(expected);
  },
);

test.each([
  ["0 6 * * *", "06:00"],
  ["30 6 * * *", "06:30"],
])(
  "an occurrence that is overdue in a mark of the first format runs once with %s",
  async (cron, time) => {
    const options = releaseOf(copyOfData("schedule-marks-1"), cron);
    expect(await runAt("07:00:00", options, AFTER_THE_START, undefined, "02")).toEqual([
      ["dose", "dose"],
      [[`dose@2099-01-02T${time}:00.000Z`, 10]],
      [`dose@2099-01-03T${time}:00.000Z`],
      0,
    ]);
  },
);

test("an agenda of the second format opens whole", async () => {
  const open = `open: { cron: "30 12 * * *", select: "valve:*", payload: ["valve", "open"] }`;
  const options = releaseOf(copyOfData("schedule-marks-2"), "0 6 * * *", open);
  const program = `const [{ last }] = mesh.operations.schedules();
    return [last.result, ...(await (async () => { ${AFTER_THE_START} })())];`;
  expect(await runAt("07:00:00", options, program)).toEqual([
    { status: "SUCCESS", ready: 10, selected: 10 },
    ["dose"],
    [["dose@2099-01-01T06:00:00.000Z", 10]],
    ["open@2099-01-01T12:30:00.000Z", "dose@2099-01-02T06:00:00.000Z"],
    0,
  ]);
});

test("nodes run the record that the shared store has", async () => {
  const { key, value, dateMs } = JSON.parse(readFileSync(fixturePath("agenda/slot.json"), "utf8"));
  const plant = new PumpNodes(1, 2);
  plant.world.time.stepWallClock(dateMs - 10_000 - plant.dateMs);
  const [node] = await plant.open();
  const generation = plant.server.records.get("orders").value.agendaGeneration ?? 0;
  node.mesh.inside(
    () =>
      void node.line.write({
        key,
        value: { ...value, generation, by: "a lost node" },
        revision: 0,
      }),
  );
  await plant.pass(dateMs + 2_000 - plant.dateMs);
  expect(await plant.states()).toEqual(PUMPS.map(() => [1]));
});

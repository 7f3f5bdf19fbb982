// A schedule meets releases, downtime, clock steps, cancellations, freezes and backups at random, and must do what the model does.
// `SEEDS=2000 npx vitest run schedule-histories.test` tries more seeds, and `SEEDS=1 SEED=77 TRACE=1` prints the steps of one.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { withoutOperations } from "../../dist/runtime/backups/without-operations.js";
import { readTestOptions } from "../../dist/testing/options.js";
import { SeededRandom } from "../../dist/testing/simulator/random.js";
import { TestRun } from "../../dist/testing/test-run.js";
import {
  endOf,
  expectedOf,
  observedOf,
  RandomReleases,
  schedulesOf,
} from "../support/random-releases.ts";
import { sizeOf } from "../support/release-check.ts";
import { ScheduleModel } from "../support/schedule-model.ts";

const SEEDS = Number(process.env.SEEDS ?? sizeOf({ usual: 12, release: 2000 }));
const FIRST = (Number(process.env.SEED ?? 1) - 1) * SEEDS + 1;
const MINUTE = 60_000;
const GRID = {
  slotMs: 30 * MINUTE,
  slots: 12,
  windows: [undefined, undefined, 10 * MINUTE, 70 * MINUTE],
};
const STEPS = [
  "wait",
  "deploy",
  "deploy",
  "crash",
  "crash before T",
  "cancel",
  "cancel",
  "clock",
  "freeze",
  "back up",
  "restore",
];

test.each(Array.from({ length: SEEDS }, (_, i) => FIRST + i))("seed %i", async (seed) => {
  const chance = new SeededRandom(seed, "history");
  const releases = new RandomReleases(chance, GRID);
  const model = new ScheduleModel();
  const [acts, ends, incidents] = [[], [], []];
  const pump = defineAgent({
    init: () => ({}),
    receive: () => ready(),
    act: (_, text, ctx) => void (ctx.name === "line/pump-1" && acts.push(text)),
    snapshot: (state) => state,
    restore: (state) => state,
  });
  let release = releases.draw();
  let pumps = 2;
  const treeOf = () => ({ line: { agents: { pump: pumps } } });
  const schedules = schedulesOf(release);
  const startMs = Date.UTC(2030, 0, 1, 0, 7);
  const run = new TestRun(
    readTestOptions({
      agent: { pump },
      tree: treeOf(),
      schedules,
      seed,
      startMs,
      workers: 1,
      log: "silent",
    }),
  );
  const { mesh } = run;
  await run.start();
  mesh.on("operationEnded", (event) => ends.push(endOf(event)));
  mesh.on("incident", ({ error }) => error.includes("operations reset") || incidents.push(error));
  model.begin(release, mesh.wallMs);
  const log = (...words) => process.env.TRACE && console.log(mesh.wallMs, ...words);
  log("start", JSON.stringify(release));
  let backup: { cut; cancelled; pumps; dateMs } | undefined;

  /** The time until a moment that is some minutes away from every T and from every end of a window. */
  function drawMs(slots = chance.pick([0, 0, 1, 2, 5, 14])) {
    const slot = Math.floor(mesh.wallMs / GRID.slotMs) + 1 + slots;
    return slot * GRID.slotMs + chance.pick([4, 14, 26]) * MINUTE - mesh.wallMs;
  }

  async function wait(ms) {
    model.pass(mesh.wallMs, mesh.wallMs + ms);
    await mesh.advance(ms);
  }

  /** `start` starts the next release after the downtime that it gets. */
  async function restart(start, isSent = false) {
    model.end(isSent ? mesh.wallMs + 1000 : undefined);
    release = releases.draw();
    delete schedules.dose;
    Object.assign(schedules, schedulesOf(release));
    await start(chance.happens(0.5) ? 0 : drawMs());
    log("started", JSON.stringify(release));
    model.begin(release, mesh.wallMs);
  }

  const downFor = (start) => async (downMs) => {
    await run.stop(0);
    await mesh.advance(downMs);
    await start();
  };
  const crash = (downMs) => mesh.crash({ downMs });
  const steps = {
    wait: () => wait(drawMs()),
    deploy() {
      pumps += chance.below(2);
      return restart(downFor(() => mesh.redeploy({ tree: treeOf() })));
    },
    crash: () => restart(crash),
    async "crash before T"() {
      if (model.next === undefined) return;
      await wait(model.next - 1000 - mesh.wallMs);
      await restart(crash, true);
      await wait(drawMs(0));
    },
    async cancel() {
      const [listed] = mesh.operations.list();
      expect(listed?.arrivalMs).toBe(model.next);
      if (listed === undefined) return;
      model.cancel(model.next);
      await mesh.operations.cancel(listed.id);
    },
    clock: () => mesh.stepWallClock(chance.pick([-60, -3, -1, 1, 3, 30]) * GRID.slotMs),
    async freeze() {
      await mesh.freeze();
      await mesh.advance(drawMs());
      await (chance.happens(0.3) ? restart(crash) : mesh.thaw());
    },
    async "back up"() {
      backup = {
        cut: withoutOperations((await mesh.liveCut()).cut),
        cancelled: new Map(model.cancelled),
        pumps,
        dateMs: mesh.wallMs,
      };
    },
    async restore() {
      if (backup?.pumps !== pumps || backup.dateMs > mesh.wallMs) return;
      await restart(
        downFor(() => run.start(backup.cut).then(() => model.restore(backup.cancelled))),
      );
    },
  };
  try {
    for (let i = 0; i < 14; i++) {
      const step = chance.pick(STEPS);
      log(step);
      await steps[step]();
      await wait(5000);
      if (chance.happens(0.5)) await wait(drawMs());
      expect(observedOf(acts, ends, incidents)).toEqual(expectedOf(model));
    }
  } finally {
    await mesh.stop();
  }
});

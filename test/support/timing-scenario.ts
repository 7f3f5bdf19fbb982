// Timed calls to devices and named agents, while links congest and fail, machines sleep and clocks are set.
import { defineKind } from "../../base/api/named/kind.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { simulatedFleet } from "./simulated-fleet.ts";

const HEARTBEAT_MS = 5000;
const RECOVERY_MS = 3 * HEARTBEAT_MS;
const WINDOW_MS = 2000;
const TOLERANCE_MS = 10;
/** Time in which a healthy device hears of an operation, or of its new T. */
const NOTICE_MS = 1000;
/** Congestion can bias a clock's estimate until the next exchange, which comes within this time. */
const EXCHANGE_MS = 7000;

/** The record of one run. All times are true ones. */
class History {
  calls = [];
  /** `{ key, type, fromMs, toMs, delayMs? }`; the key of the mesh is "mesh". */
  faults = [];

  /** The faults of an agent or the mesh that overlap a period. */
  faultsOf(key, fromMs, toMs) {
    return this.faults.filter(
      (fault) => [key, "mesh"].includes(fault.key) && fault.fromMs <= toMs && fault.toMs >= fromMs,
    );
  }
}

/**
 * Runs the scenario. Resolves to the violations, and to how often each check had something to check. `sabotage` may
 * change each device before it joins.
 */
export async function runTimingScenario(seed, { rounds = 90, sabotage = () => {} } = {}) {
  const random = new SeededRandom(seed, "scenario");
  const history = new History();
  const slowUntilMs = new Map();
  const act = (ctx, call) =>
    void history.calls[call].acts.push({ key: ctx.key, atMs: world.nowMs });
  const prepare = async (ctx, call) => {
    if (world.nowMs < slowUntilMs.get(ctx.key)) await ctx.sleep(1500);
    return call;
  };
  const player = defineKind({
    state: () => ({}),
    idleMs: 3_600_000,
    actions: { start() {}, go: { prepare, act } },
  });
  const fleet = await simulatedFleet({ seed, kinds: { player } });
  const { mesh, world } = fleet;
  const devices = ["a", "b", "c", "d", "e", "released"].map((key) =>
    fleet.add(
      key,
      { go: { prepare: (_, call) => call, act } },
      { latencyMs: random.between(1, 60), isReleased: key === "released", sabotage },
    ),
  );
  const keysOf = { lamp: devices.map(({ key }) => key), player: ["p", "q", "r"] };
  for (const key of keysOf.player) await mesh.get("player", key).start();
  await mesh.advance(5000);
  mesh.on("aborted", ({ reason, unreached }) => {
    reason.call.unreached = unreached;
  });

  const note = (key, type, ms, delayMs) =>
    history.faults.push({ key, type, fromMs: world.nowMs, toMs: world.nowMs + ms, delayMs });

  function call() {
    const kind = random.happens(0.75) ? "lamp" : "player";
    const leadMs = random.pick([600, 1000, 3000, 12_000, 25_000]);
    const isDate = random.happens(0.5);
    const startMs = world.nowMs;
    // Each of its `times` is where T was from `sinceMs` on.
    const times = [
      { sinceMs: startMs, atMs: startMs + leadMs, untilMs: startMs + leadMs + WINDOW_MS },
    ];
    const abort = new AbortController();
    const call = { kind, keys: keysOf[kind], isDate, startMs, times, abort, acts: [] };
    const at = isDate ? mesh.wallMs + leadMs : `in ${leadMs}ms`;
    const options = { at, windowMs: WINDOW_MS, signal: abort.signal };
    mesh
      .all(kind, options)
      .go(history.calls.push(call) - 1)
      .then(
        (result) => Object.assign(call, { result }),
        (error) => Object.assign(call, { error }),
      );
  }

  /** Moves the calls that follow the clock which jumps by `byMs` against true time. Once T has come, only their end. */
  function move(isDate, byMs) {
    for (const { times } of history.calls.filter((call) => call.isDate === isDate)) {
      const { atMs, untilMs } = times.at(-1);
      const sinceMs = world.nowMs;
      if (sinceMs < atMs) times.push({ sinceMs, atMs: atMs - byMs, untilMs: untilMs - byMs });
      else if (sinceMs < untilMs && !(isDate && byMs < 0))
        times.push({ sinceMs, atMs, untilMs: untilMs - byMs });
    }
  }

  async function disturb() {
    const device = random.pick(devices);
    const { key } = device;
    const ms = random.pick([300, 2000, 8000, 20_000, 45_000]) * random.between(0.5, 1);
    const stepMs = random.happens(0.5) ? ms : -ms;
    const type = random.pick([
      "congestion",
      "congestion",
      "outage",
      "outage",
      "sleep",
      "step",
      "slow",
      "mesh",
      "abort",
    ]);
    const isSlept = (fault) => fault.key === key && ["sleep", "step"].includes(fault.type);
    // A sleep and a step back cancel out for a device that cannot look between them.
    const isHidden = history.faultsOf(key, world.nowMs - RECOVERY_MS, Infinity).some(isSlept);
    if (type === "congestion" && device.congestion.up === 0) {
      const delayMs = random.between(300, 1500);
      device.congestion = {
        up: delayMs * random.between(0.5, 1),
        down: delayMs * random.between(0.5, 1),
      };
      world.at(world.nowMs + ms, () => Object.assign(device, { congestion: { up: 0, down: 0 } }));
      note(key, type, ms + delayMs, delayMs);
    } else if (type === "outage") {
      device.cut(ms, random.happens(0.5));
      note(key, type, ms);
    } else if (type === "sleep" && !isHidden) {
      device.sleep(ms);
      note(key, type, ms);
    } else if (type === "step" && !isHidden) {
      device.stepWallClock(stepMs);
      note(key, type, 0);
    } else if (type === "slow") {
      const player = random.pick(keysOf.player);
      slowUntilMs.set(player, world.nowMs + ms);
      note(player, type, ms + RECOVERY_MS / 3);
    } else if (type === "mesh" && random.happens(0.6)) {
      move(true, stepMs);
      mesh.stepWallClock(stepMs);
      note("mesh", "step", 0);
    } else if (type === "mesh") {
      move(false, -ms);
      note("mesh", "sleep", ms);
      await world.sleepMesh(ms);
    } else if (type === "abort") {
      const call = history.calls.findLast(
        ({ times, error }) => !error && times.at(-1).atMs > world.nowMs + 1,
      );
      call?.abort.abort({ call });
    }
  }

  for (let round = 0; round < rounds; round++) {
    call();
    await mesh.advance(random.between(300, 2500));
    if (random.happens(0.4)) await disturb();
    await mesh.advance(random.between(300, 2500));
  }
  const isOpen = ({ result, error }) => result === undefined && error === undefined;
  for (let waits = 0; waits < 10 && (waits === 0 || history.calls.some(isOpen)); waits++)
    await mesh.advance(60_000);
  const findings = check(history);
  await mesh.stop({ deadlineMs: 0 });
  return findings;
}

function check(history) {
  const violations = [];
  const checked = { acts: 0, recovered: 0, offlineAtT: 0, moved: 0, aborted: 0, skipped: 0 };
  for (const [number, call] of history.calls.entries()) {
    const { startMs, times, result, error, abort } = call;
    const { atMs, untilMs, sinceMs } = times.at(-1);
    for (const key of call.keys) {
      const acts = call.acts.filter((act) => act.key === key).map((act) => act.atMs);
      const outcome = result?.outcomes.get(key);
      const fail = (what) => {
        const faults = history
          .faultsOf(key, startMs - 60_000, untilMs)
          .map(({ key, type, fromMs, toMs }) =>
            [key, type, Math.round(fromMs - startMs), Math.round(toMs - startMs)].join(" "),
          );
        const facts = {
          ts: times.map((time) => Math.round(time.atMs - startMs)),
          acts: acts.map((ms) => Math.round(ms - startMs)),
          isDate: call.isDate,
          outcome,
          error: error?.message,
          faults,
        };
        violations.push(
          `call ${number}, ${key}: ${what}; ms from the call: ${JSON.stringify(facts)}`,
        );
      };
      if (acts.length > 1) fail("acted twice");
      for (const actMs of acts) {
        checked.acts++;
        if (!isInWindow(history, call, key, actMs)) fail("acted before T or after its expiry");
      }
      if (abort.signal.aborted) {
        checked.aborted++;
        if (acts.length > 0 && call.unreached?.includes(`lamp:${key}`) !== true)
          fail("acted after an abort that was reported to have reached it");
        continue;
      }
      if (result === undefined && error === undefined) fail("the call never ended");
      if (result !== undefined && outcome === undefined) fail("was not selected");
      if (outcome?.status === "skipped") checked.skipped++;
      if (outcome?.status === "skipped" && acts.length > 0) fail("acted although it was skipped");
      if (outcome?.status === "ready" && acts.length === 0) fail("is ready without an act");

      // A step of the mesh's wall clock harms nobody, if it leaves time to say so.
      const faults = history.faultsOf(
        key,
        startMs - RECOVERY_MS,
        Math.max(untilMs, ...times.map((time) => time.atMs)),
      );
      const isHarmless = (fault) =>
        fault.key === "mesh" &&
        fault.type === "step" &&
        (fault.toMs < startMs - NOTICE_MS ||
          (fault.toMs > startMs + NOTICE_MS && fault.toMs < atMs - NOTICE_MS));
      const harmful = faults.filter((fault) => !isHarmless(fault));
      const wasTold = (fault) =>
        fault.type === "outage" && fault.fromMs > sinceMs + NOTICE_MS && key !== "released";
      if (!harmful.every(wasTold)) continue;
      if (harmful.length > 0) checked.offlineAtT++;
      else if (times.length > 1) checked.moved++;
      if (
        history.faultsOf(key, startMs - 2 * RECOVERY_MS, startMs).some((fault) => fault.key === key)
      )
        checked.recovered++;
      if (!(Math.abs(acts[0] - atMs) <= TOLERANCE_MS))
        fail("was reachable and fast, and did not act at T");
      else if (harmful.length === 0 && outcome?.status !== "ready")
        fail("acted, and was not counted");
    }
  }
  return { violations, checked };
}

/** A device that could not be told of a new T may keep the earlier one. */
function isInWindow(history, { startMs, times, kind }, key, actMs) {
  // No protocol can see a difference between the two directions of a link, and half of it shifts the act.
  const delaysMs = history
    .faultsOf(key, startMs - EXCHANGE_MS, actMs)
    .map(({ delayMs = 0 }) => delayMs);
  const toleranceMs = kind === "lamp" ? TOLERANCE_MS + Math.max(0, ...delaysMs) / 2 : 0.1;
  return times.some(({ atMs, untilMs }, i) => {
    const replacedMs = times[i + 1]?.sinceMs ?? Infinity;
    const couldNotKnow =
      kind === "lamp" &&
      (actMs < replacedMs + NOTICE_MS || !wasReachable(history, key, replacedMs, actMs));
    if (actMs >= replacedMs && !couldNotKnow) return false;
    return actMs >= atMs - toleranceMs && actMs <= untilMs + toleranceMs;
  });
}

/** Whether a device has been connected for long enough to be told something, between these times. */
function wasReachable(history, key, fromMs, toMs) {
  const disturbs = (fault) => fault.key !== "mesh" || fault.type === "sleep";
  for (let ms = fromMs; ms + NOTICE_MS <= toMs; ms += NOTICE_MS)
    if (!history.faultsOf(key, ms - RECOVERY_MS, ms + NOTICE_MS).some(disturbs)) return true;
  return false;
}

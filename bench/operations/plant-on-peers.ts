/**
 * The plant on nact and on plain `postMessage`. Both run the mesh's handlers, with a `setInterval` for each agent's steady load,
 * and store nothing. A cascade has Erlang's two phases: all valves prepare, and T is 150 ms after the last one has. Each thread
 * sets one timer for T, which tells its valves to act. That is faster than a timer for each valve.
 *
 * nact has one thread, and passes references. With `postMessage`, each line is on one thread, as in the mesh. So the steady
 * load never crosses threads, and an act's tell does if its receiver is on another one.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { dispatch, type Ref, stop } from "nact";
import { systemClock } from "../../base/platform/clock.ts";
import { collectAsAfterPause } from "../agents/agent-plant.ts";
import type { PeerRuntime, Remote } from "../peers/peer-runtime.ts";
import { PostMessagePool } from "../peers/post-message-pool.ts";
import { Actors } from "../workloads/on-nact.ts";
import { LINE_SIZE, type Open, type PeerMessage, type PlantCommands, start } from "./peer-plant.ts";
import type { Plant, PlantSetup } from "./plant.ts";

/** As in erlang_day.erl: from the last valve's answer to T, and from T until the caller continues. */
const SECOND_PHASE_MS = 150;
const QUIET_MS = 500;
/** A message that has not been handled this long after the load has stopped is lost. */
const DRAIN_LIMIT_MS = 10_000;
const POLL_MS = 10;

type PlantThread = PlantCommands | Remote<PlantCommands>;

/** Starts the plant on nact. Throws for events and for acts that run ahead. */
export function plantOnNact(setup: PlantSetup): Plant {
  assertSupported(setup);
  const actors = new Actors();
  const refs: Ref<PeerMessage>[] = [];
  const runtime: PeerRuntime<PeerMessage> = {
    agents: Array.from({ length: setup.lines * LINE_SIZE }, (_, agent) => agent),
    spawn(agent, receive) {
      refs[agent] = actors.add(receive);
    },
    send: (agent, message) => dispatch(refs[agent], message),
  };
  const thread = start(runtime, { groups: setup.lines, groupSize: LINE_SIZE });
  return {
    ...operationsOn([thread], setup),
    collect: thread.collect,
    async [Symbol.asyncDispose]() {
      thread.stopLoad();
      stop(actors.system);
    },
  };
}

/** Starts the plant on plain `postMessage`. Rejects for events and for acts that run ahead. */
export async function plantOnPostMessage(setup: PlantSetup): Promise<Plant> {
  assertSupported(setup);
  const pool = await PostMessagePool.start<PlantCommands>("operations/peer-plant", {
    groups: setup.lines,
    groupSize: LINE_SIZE,
  });
  return {
    ...operationsOn(pool.threads, setup),
    async collect() {
      for (const thread of pool.threads) await thread.collect();
      await collectAsAfterPause();
    },
    [Symbol.asyncDispose]: () => pool[Symbol.asyncDispose](),
  };
}

function assertSupported({ effect, aheadMs }: PlantSetup): void {
  assert.ok(
    effect !== "events" && aheadMs === 0,
    `a peer in Node only sends tells at T, but effect is ${effect} and aheadMs is ${aheadMs}`,
  );
}

function operationsOn(
  threads: readonly PlantThread[],
  { effect }: PlantSetup,
): Pick<Plant, "cascade" | "reports"> {
  const sumOf = async (count: (thread: PlantThread) => number | Promise<number>) =>
    (await Promise.all(threads.map(count))).reduce((sum, each) => sum + each);
  return {
    async cascade(round) {
      const open: Open = { type: "open", round, effect };
      const ready = await sumOf((thread) => thread.prepare(open));
      const arrivalMs = systemClock.nowMs() + SECOND_PHASE_MS;
      await Promise.all(threads.map((thread) => thread.actAt(open, arrivalMs)));
      await sleep(QUIET_MS);
      return { arrivalMs, ready };
    },
    async reports() {
      const limitMs = systemClock.nowMs() + DRAIN_LIMIT_MS;
      let unhandled: number;
      do {
        await sleep(POLL_MS);
        unhandled = await sumOf((thread) => thread.stopLoad());
      } while (unhandled !== 0 && systemClock.nowMs() < limitMs);
      assert.equal(unhandled, 0, "the messages that were sent, minus those that were handled");
      const reports = await Promise.all(threads.map((thread) => thread.reports()));
      return {
        acts: reports.flatMap(({ acts }) => acts),
        effects: reports.flatMap(({ effects }) => effects),
      };
    },
  };
}

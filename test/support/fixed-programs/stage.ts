// What a program needs of the mesh that it runs on, and what one node and several nodes have in common.
import type { Behavior } from "../../../base/api/actor/behavior.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { readOptions } from "../../../runtime/config/options.ts";
import { behaviorOf } from "../../../runtime/modules/behavior-modules.ts";
import { readTestOptions, type TestSettings } from "../../../testing/options.ts";
import { FAILPOINTS } from "../../../testing/simulator/faults.ts";
import type { SeededRandom } from "../../../testing/simulator/random.ts";
import type { Threads } from "../../../testing/simulator/threads.ts";
import type { History } from "./history.ts";
import { MORTAL_ROLE, PLAIN_ROLES, POLLER_ROLES, type Program, STORED_ROLES } from "./program.ts";

/** The app of one process. */
export interface App extends Pick<Mesh, "tell" | "ask"> {
  host: string;
}

export interface Stage {
  start(): Promise<void>;
  /** An app that is running, if there is one. */
  app(): App | undefined;
  /** Lets `ms` pass, or less once `isDone`. */
  pass(ms: number, isDone?: () => boolean): Promise<void>;
  /** Notes the fault in the history, unless it cannot happen now. */
  inject(kind: string, agent: string): Promise<void>;
  /** Whether every fault has ended, and all agents run. */
  isWhole(): boolean;
  hasWaitingEvents(): boolean;
  deadLetters(): readonly { message: unknown }[];
  close(): Promise<void>;
}

function fixedTree({ clusters }: Program): object {
  const roles = [...STORED_ROLES, ...PLAIN_ROLES, ...POLLER_ROLES, MORTAL_ROLE];
  return { site: { clusters, agents: Object.fromEntries(roles.map((role) => [role, 1])) } };
}

/** The program's mesh. Its limits keep the many faults from causing quarantines, open breakers and poison. */
export function settingsOf(
  program: Program,
  agent: object,
  tree = fixedTree(program),
): TestSettings {
  const { seed, workers, checkpointMs } = program;
  return readTestOptions({
    ...{ seed, workers, checkpointMs, agent, tree, log: "silent" },
    supervision: { intensity: { maxRestarts: 1000 }, backoff: { maxMs: 100 } },
    maxDeliveries: 20,
    realWaitMs: 0,
    ...(program.hasSmallMailboxes && { mailbox: { maxMessages: 6 } }),
  });
}

/** The behavior that a worker makes of the module with the roles. */
export function moduleBehavior({ code, mesh }: TestSettings): Behavior {
  const { topology, moduleRoles } = readOptions(mesh);
  return behaviorOf("the module", code.agent, undefined, { topology, roles: moduleRoles[0] });
}

/** Notes the events and dead letters that reach an app. */
export function listen(mesh: Pick<Mesh, "on">, history: History, isAlive = () => true): void {
  mesh.on("emit", ({ value: { turn, shows } }) => {
    if (isAlive()) history.note("event", { turn: history.entries[turn], shows });
  });
  mesh.on("deadLetter", ({ message, reason }) => {
    if (isAlive() && message?.key) history.note("letter", { key: message.key, reason });
  });
}

/** Kills a worker between two cycles, or at some point of its next turn or commit. */
export function killWorker(threads: Threads, worker: number, chance: SeededRandom): void {
  if (chance.happens(0.3)) threads.kill(worker, "killed by the program");
  else threads.arm(worker, chance.pick(FAILPOINTS), 50, true);
}

/** What the workers do at a `reload`, without loading a file. */
export function reload(threads: Threads, workers: number, next: Behavior): void {
  for (let worker = 1; worker <= workers; worker++) {
    if (!threads.isUp(worker) || threads.isStalled(worker)) continue;
    const dispatcher = threads.dispatcherOf(worker);
    const { lifecycle, behaviorSwap } = dispatcher;
    try {
      lifecycle.change(0, next, (agents) => behaviorSwap.forward(agents, next));
      dispatcher.commitBetweenCycles();
      behaviorSwap.settle();
    } catch (error) {
      // The worker has died at a failpoint of that commit.
      if (threads.isUp(worker)) throw error;
    }
  }
}

/**
 * Checks the invariant `safeguards`: a mesh of healthy agents gets bursts of asks, heavy cascades and pauses of the
 * whole process, and no safeguard may act. Turns take virtual time here, so workers really fall behind.
 */
import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";
import type { ArrivalTime } from "../../base/coordination/planning/arrival-time.ts";
import { Watchdog } from "../../supervisors/watchdog.ts";
import type { Violation } from "../../testing/simulator/oracle.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { type MeshWorld, meshWorld, passUntil, SimulatedMesh } from "./simulated-mesh.ts";

/** Class A has the strictest score: one point a millisecond. */
const TOPOLOGY = {
  sectors: 4,
  clustersPerSector: 2,
  agentsPerCluster: 30,
  classes: { CLASS_A_EDGE: 1 },
};
const AGENTS = TOPOLOGY.sectors * TOPOLOGY.clustersPerSector * TOPOLOGY.agentsPerCluster;
const WORKERS = 2;
const ROUNDS = 12;
const WATCHDOG_MS = 2_000;
const WATCHDOG_EVERY_MS = 80;
/** Turns after which an agent has a baseline, from which it could spike. */
const WARM_TURNS = 32;
/** Longer than a heartbeat, so that every agent is scored after each round, ms. */
const QUIET_MS = 6_000;
const LONGEST_RUN_MS = 3_600_000;

/** What an agent is asked to do. */
interface Work {
  /** How long it computes, ms. */
  readonly cpuMs: number;
  /** It then awaits an answer from a neighbour. */
  readonly asks?: number;
}

/** The result of a run. */
export interface HealthyMeshOutcome {
  readonly violation: Violation | undefined;
  /** Asks that timed out behind others: shows that the workers were overloaded. */
  readonly timeouts: number;
  readonly pauses: number;
}

/** Runs one seed. `sabotage` can disable a fix in the started mesh, for tests of the invariant. */
export function runHealthyMesh(
  seed: number,
  sabotage?: (mesh: SimulatedMesh) => void,
): Promise<HealthyMeshOutcome> {
  return new HealthyMesh(seed).run(sabotage);
}

class HealthyMesh {
  readonly #world: MeshWorld;
  readonly #chance: SeededRandom;
  readonly #mesh: SimulatedMesh;
  #timeouts = 0;
  #pauses = 0;

  constructor(seed: number) {
    this.#world = meshWorld(seed, AGENTS);
    this.#chance = new SeededRandom(seed, "load");
    const { time } = this.#world;
    const behavior = defineAgent({
      init: () => ({}),
      receive(_state: object, { cpuMs, asks }: Work, ctx) {
        time.jumpTo(time.currentMs + cpuMs);
        return asks === undefined ? ready() : ctx.ask(asks, { cpuMs: 0 }).then(() => ready());
      },
    }) as Behavior;
    const options = { topology: TOPOLOGY, workers: WORKERS, behavior, number: 0, hasNodes: false };
    this.#mesh = new SimulatedMesh(this.#world, options);
  }

  async run(sabotage: ((mesh: SimulatedMesh) => void) | undefined): Promise<HealthyMeshOutcome> {
    const { time, oracle } = this.#world;
    await this.#mesh.start();
    sabotage?.(this.#mesh);
    this.#watch();
    this.#mesh.runHousekeeping();
    let isOver = false;
    this.#use()
      .catch((error) => this.#accuse(`work was refused: ${String(error)}`))
      .finally(() => {
        isOver = true;
      });
    await passUntil(
      this.#world,
      () => [this.#mesh],
      time.currentMs + LONGEST_RUN_MS,
      () => isOver,
    );
    if (!isOver) oracle.accuse("settles", "the load has not ended");
    return { violation: oracle.violation, timeouts: this.#timeouts, pauses: this.#pauses };
  }

  #accuse(detail: string): void {
    this.#world.oracle.accuse("safeguards", detail);
  }

  #watch(): void {
    const { mainServices, plan, later } = this.#mesh;
    const { listeners, workerSupervisor } = mainServices;
    listeners.on("circuit", ({ targetId, reason }) =>
      this.#accuse(`circuit ${targetId}: ${reason}`),
    );
    listeners.on("mode", ({ to }) => this.#accuse(`mode ${to}`));
    listeners.on("threat", ({ kind }) => this.#accuse(`threat ${kind}`));
    listeners.on("incident", ({ subject, error }) => this.#accuse(`${subject}: ${error}`));
    const watchdog = new Watchdog(plan, this.#world.time, WATCHDOG_MS, (hang) =>
      workerSupervisor.onHang(hang),
    );
    const look = (): void => {
      watchdog.check();
      later(WATCHDOG_EVERY_MS, look);
    };
    look();
    const count = (): void => {
      const { degraded } = mainServices.status().agents;
      if (degraded > 0) this.#accuse(`${degraded} agents are degraded`);
      later(1_000, count);
    };
    count();
  }

  async #use(): Promise<void> {
    const chance = this.#chance;
    // Half of the runs get their first burst before any baseline is measured.
    if (chance.happens(0.5)) await this.#askAll(WARM_TURNS, () => ({ cpuMs: 0 }));
    for (let round = 0; round < ROUNDS; round++) {
      if (chance.happens(0.4)) this.#pauseIn(chance.between(0, 3_000));
      await (chance.happens(0.5) ? this.#burst() : this.#heavyCascade());
      await new Promise<void>((resolve) => this.#mesh.later(QUIET_MS, resolve));
      await this.#reachAll(chance.pick(["now", "in 100ms", "earliest-quorum"]));
    }
  }

  #burst(): Promise<void> {
    const chance = this.#chance;
    const cpuMs = chance.pick([1, 10, 30]);
    const isNested = chance.happens(0.5);
    // Even-numbered agents ask odd-numbered ones, which ask none, so there are no cycles.
    return this.#askAll(chance.pick([1, 4, 12]), (agent) =>
      isNested && agent % 2 === 0 ? { cpuMs, asks: 1 + 2 * chance.below(AGENTS / 2) } : { cpuMs },
    );
  }

  async #askAll(times: number, workOf: (agent: number) => Work): Promise<void> {
    const { ingress } = this.#mesh.mainServices;
    const asks = Array.from({ length: times * AGENTS }, (_, at) =>
      ingress.ask(at % AGENTS, workOf(at % AGENTS)),
    );
    for (const answer of await Promise.all(asks))
      if ("state" in answer && answer.state === 0) this.#timeouts++;
  }

  /** Keeps the workers busy for much longer than the cascade's time to T. */
  async #heavyCascade(): Promise<void> {
    const payload: Work = { cpuMs: this.#chance.pick([5, 30]) };
    await this.#mesh.mainServices.ingress.cascade({ payload, at: "in 300ms" });
  }

  async #reachAll(at: ArrivalTime): Promise<void> {
    const { skipped } = await this.#mesh.mainServices.ingress.cascade({
      payload: { cpuMs: 0 },
      at,
    });
    if (skipped > 0)
      this.#accuse(`a cascade at ${String(at)} on the idle mesh skips ${skipped} agents`);
  }

  /** Suspends the whole process. The threads resume in any order, as after SIGCONT. */
  #pauseIn(delayMs: number): void {
    const chance = this.#chance;
    const pauseMs = chance.pick([500, 3_000, 40_000]);
    this.#pauses++;
    this.#world.time.later(delayMs, () => {
      for (let thread = 0; thread <= WORKERS; thread++)
        this.#mesh.threads.stall(thread, pauseMs + chance.between(0, 20));
    });
  }
}

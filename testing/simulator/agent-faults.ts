import { hash32 } from "../demo/synthetic-traces.ts";
import { type FaultPorts, noteFault } from "./faults.ts";

/** The error that a simulated agent's handler throws. */
export class SimulatedCrash extends Error {
  constructor(agent: number) {
    super(`agent ${agent} crashes, as simulated`);
    this.name = "SimulatedCrash";
  }
}

const LIARS = 11;
const CLOCKS = 12;
const CONSPIRATORS = 13;
const NO_AGENTS = { share: 0, factor: 1 };

/** Random agent faults: crashes, lies and clock skew. */
export class AgentFaults {
  readonly #ports: FaultPorts;
  readonly #seed: number;
  /** Agents whose next turn throws. */
  readonly #failingNextTurn = new Set<number>();
  #isHealed = false;
  #colludingAgents = NO_AGENTS;
  readonly #corrupt = new Set<number>();

  constructor(ports: FaultPorts, seed: number) {
    this.#ports = ports;
    this.#seed = seed;
  }

  /** Ends all agent faults. */
  heal(): void {
    this.#isHealed = true;
    this.#failingNextTurn.clear();
    this.#colludingAgents = NO_AGENTS;
    this.#corrupt.clear();
  }

  /** Makes the agent's next turn throw. */
  failNextTurn(agent: number): void {
    this.#failingNextTurn.add(agent);
  }

  /** Throws if this turn is chosen to crash. */
  crash(agent: number): void {
    if (this.#isHealed) return;
    const { chance, profile } = this.#ports;
    if (!this.#failingNextTurn.delete(agent) && !chance.happens(profile.crashes)) return;
    noteFault(this.#ports, "crash-agent", agent);
    throw new SimulatedCrash(agent);
  }

  /** Whether the agent lies this time. */
  lies(agent: number): boolean {
    const { byzantineShare, byzantineRate } = this.#ports.profile;
    if (this.#isHealed || byzantineShare === 0) return false;
    if (hash32(agent, LIARS + this.#seed) >= byzantineShare * 2 ** 32) return false;
    if (!this.#ports.chance.happens(byzantineRate)) return false;
    noteFault(this.#ports, "byzantine", agent);
    return true;
  }

  /** From now on this share of the agents reports times that are `factor` times the real ones. */
  conspire(share: number, factor: number): void {
    this.#colludingAgents = { share, factor };
  }

  /** From now on these agents answer questions wrongly. */
  corrupt(agents: readonly number[]): void {
    for (const agent of agents) this.#corrupt.add(agent);
  }

  /** The answer to the question that has one right answer. */
  answer(agent: number): string {
    return this.#corrupt.has(agent) ? "flat" : "round";
  }

  /** Whether the agent takes part in the timing attack. */
  conspires(agent: number): boolean {
    const { share } = this.#colludingAgents;
    return share > 0 && hash32(agent, CONSPIRATORS + this.#seed) < share * 2 ** 32;
  }

  /** The factor by which the agent overstates its times. */
  exaggeration(agent: number): number {
    return this.conspires(agent) ? this.#colludingAgents.factor : 1;
  }

  /** The offset of the agent's remote clock from the mesh clock, ms. */
  clockErrorMs(agent: number, nowMs: number): number {
    const { clockOffsetMs, clockDriftPpm } = this.#ports.profile;
    if (clockOffsetMs === 0 && clockDriftPpm === 0) return 0;
    const place = (hash32(agent, CLOCKS + this.#seed) / 2 ** 32) * 2 - 1;
    const driftedMs = (nowMs % 86_400_000) * clockDriftPpm * 1e-6;
    return place * (clockOffsetMs + driftedMs);
  }
}

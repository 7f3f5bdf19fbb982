import { isDeepStrictEqual } from "node:util";
import {
  isUnrestored,
  QUARANTINED,
  STOPPED,
} from "../../../base/coordination/registry/agent-state.ts";
import type { Registry } from "../../../base/coordination/registry/registry.ts";
import { namedRowsOf } from "../../../base/coordination/topology/topology.ts";
import type { EndedRows } from "./gateway/remote-rows.ts";
import type { NodeParts } from "./node-parts.ts";

const REPORT = "ended.report";
const LATEST = "ended.latest";
/** How long an arriving sector waits for a node's answer: after a handover, and after the loss of a node, ms. */
const HANDOVER_MS = 10_000;
const TAKEOVER_MS = 2_000;

/** A sector's agents that do not run, by row. */
export interface Ended extends EndedRows {
  /** Agents whose state could not be restored. The sector's next node tries again. */
  readonly unrestored: readonly number[];
}

/** What a sector's holder has reported. A higher `epoch` is newer, and within one epoch a higher `serial`. */
interface Report {
  readonly epoch: number;
  readonly serial: number;
  readonly ended: Ended;
}

const NONE: Ended = { quarantined: [], stopped: [], finished: [], unrestored: [] };

/** Dependencies of {@link EndedAgents}. */
export interface EndedAgentsPorts extends NodeParts<"endpoint" | "leases"> {
  /** The keys of the other live nodes. */
  readonly nodes: () => readonly string[];
  /** Whether this node's code is known to restore states, so that a failed restore is the fault of the state. */
  readonly canRestore: () => boolean;
}

/**
 * Keeps stopped and quarantined fixed agents down when their sector moves. A sector's holder reports them to all nodes,
 * and its next holder asks all nodes for the latest report. Reports are kept only in memory, because those agents run
 * again when the whole mesh starts.
 */
export class EndedAgents {
  readonly #ports: EndedAgentsPorts;
  /** By sector: the latest report of any node. */
  readonly #reports = new Map<number, Report>();
  /** Until the node's start has succeeded, an agent's end may be the fault of this node, so only earlier ends are reported. */
  hasStarted = false;

  constructor(ports: EndedAgentsPorts) {
    this.#ports = ports;
    const { handlers } = ports.endpoint.rpc;
    handlers[REPORT] = (sector: number, report: Report) => this.#learn(sector, report);
    handlers[LATEST] = (sector: number) => this.#reports.get(sector);
  }

  /** Reports the agents of a sector that runs here, if they have changed. Do not call it once the workers stop. */
  report(sector: number): void {
    const { leases, nodes, canRestore } = this.#ports;
    const epoch = leases.epochOf(sector);
    const found = this.#read(sector);
    const last = this.#reports.get(sector);
    // What was known to be the fault of its state stays so while this node's code is in doubt.
    const known = new Set(last?.ended.unrestored);
    const unrestored = found.unrestored.filter((agent) => known.has(agent));
    const own = canRestore() ? found : { ...found, unrestored };
    const ended = this.hasStarted ? own : (last?.ended ?? NONE);
    if (last?.epoch === epoch && isDeepStrictEqual(last.ended, ended)) return;
    this.#reports.set(sector, { epoch, serial: (last?.serial ?? 0) + 1, ended });
    for (const node of nodes()) this.#send(node, sector);
  }

  /** Sends a node that has just been linked the reports of this node's sectors. */
  onLinked(node: string): void {
    for (const sector of this.#reports.keys())
      if (this.#ports.leases.holds(sector)) this.#send(node, sector);
  }

  /**
   * The agents that stay down in a sector that this node has gained. `isHandover`: the sector's last holder has released
   * it gracefully. Never rejects.
   */
  async fetch(sector: number, isHandover: boolean): Promise<Ended> {
    const { endpoint, nodes } = this.#ports;
    const ask = async (node: string): Promise<void> => {
      const timeoutMs = isHandover ? HANDOVER_MS : TAKEOVER_MS;
      const report = await endpoint.rpc.ask(node, LATEST, [sector], timeoutMs);
      if (report) this.#learn(sector, report as Report);
    };
    // A node that is gone has no report.
    await Promise.allSettled(nodes().map(ask));
    return this.#reports.get(sector)?.ended ?? NONE;
  }

  #send(node: string, sector: number): void {
    // The link retries for as long as the node lives.
    this.#ports.endpoint.rpc.ask(node, REPORT, [sector, this.#reports.get(sector)]).catch(() => {});
  }

  #learn(sector: number, report: Report): void {
    const { epoch = 0, serial = 0 } = this.#reports.get(sector) ?? {};
    if (report.epoch > epoch || (report.epoch === epoch && report.serial > serial))
      this.#reports.set(sector, report);
  }

  #read(sector: number): Ended {
    const { topology, registry } = this.#ports.endpoint;
    const ended: Record<keyof Ended, number[]> = {
      quarantined: [],
      stopped: [],
      finished: [],
      unrestored: [],
    };
    const to = namedRowsOf(topology, sector).from;
    for (let row = sector * topology.agentsPerSector; row < to; row++) {
      const end = endOf(registry, row);
      if (end !== undefined) ended[end].push(row);
    }
    return ended;
  }
}

function endOf(registry: Registry, row: number): keyof Ended | undefined {
  const state = registry.state[row];
  if (state === QUARANTINED) return "quarantined";
  if (state !== STOPPED) return undefined;
  if (isUnrestored(registry, row)) return "unrestored";
  return registry.stoppedItself[row] === 1 ? "finished" : "stopped";
}

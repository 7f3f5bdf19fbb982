// A fake of `mesh.live`: returns what a test has set, and records reads.

import type {
  AgentOperations,
  CellColumn,
  EndedOperation,
  GroupLevel,
  GroupLoad,
  Live,
  LiveOperation,
} from "../../base/api/services/live-api.ts";
import { clusterAddress, sectorAddress } from "../../base/coordination/topology/address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";

/** A configurable fake of `mesh.live`. */
export class FakeLive implements Live {
  /** The bytes of all columns. */
  bytes: Uint8Array = new Uint8Array(0);
  /** Which columns were read. */
  readonly reads: CellColumn[] = [];
  out: readonly LiveOperation[] = [];
  past: readonly EndedOperation[] = [];
  arrivalErrorsMs: readonly number[] = [];
  /** Overrides for an idle group's load, by zero-based index. */
  load: (group: number) => Partial<GroupLoad> = () => ({});
  readonly #topology: Topology;

  constructor(topology: Topology) {
    this.#topology = topology;
  }

  cells(column: CellColumn, into: Uint8Array): void {
    this.reads.push(column);
    into.set(this.bytes.subarray(0, into.length));
  }

  operations(): readonly LiveOperation[] {
    return this.out;
  }

  /** Every agent takes part in every pending operation. */
  sinceCascadeMs(): number | undefined {
    return undefined;
  }

  operationsOf(): AgentOperations {
    return { count: this.out.length, newest: this.out };
  }

  latestOperationsOf(): ReturnType<Live["latestOperationsOf"]> {
    return [];
  }

  endedOperations(): readonly EndedOperation[] {
    return this.past;
  }

  get endedCount(): number {
    return this.past.length;
  }

  /** By default all agents are active and idle, and a group's queue length is its zero-based index. */
  loads(level: GroupLevel): readonly GroupLoad[] {
    const { sectors, clusters, agentsPerSector, agentsPerCluster } = this.#topology;
    const isCluster = level === "cluster";
    const total = isCluster ? agentsPerCluster : agentsPerSector;
    return Array.from({ length: isCluster ? clusters : sectors }, (_, group) => ({
      address: isCluster ? clusterAddress(this.#topology, group) : sectorAddress(group),
      agents: { total, active: total, degraded: 0, offline: 0, quarantined: 0 },
      busy: 0,
      messages: group,
      bytes: 100 * group,
      handledPerS: 0,
      meanImpedance: 100,
      meanDelayMs: 100,
      ...this.load(group),
    }));
  }

  roleLoads(): ReturnType<Live["roleLoads"]> {
    return [{ group: "line", role: "pump", agents: 2, active: 2, messages: 0, restarts: 0 }];
  }

  lastOperation(): ReturnType<Live["lastOperation"]> {
    return this.past.at(-1);
  }

  recentEvents(): ReturnType<Live["recentEvents"]> {
    return [];
  }

  watchEvents(): ReturnType<Live["watchEvents"]> {
    return () => {};
  }

  scheduleCounts(): ReturnType<Live["scheduleCounts"]> {
    return [{ schedule: "dim", ended: 0, missed: 0 }];
  }

  arrivalErrorsBelow(boundsMs: readonly number[]): ReturnType<Live["arrivalErrorsBelow"]> {
    return {
      count: this.arrivalErrorsMs.length,
      sumMs: this.arrivalErrorsMs.reduce((sum, ms) => sum + ms, 0),
      below: boundsMs.map((bound) => this.arrivalErrorsMs.filter((ms) => ms < bound).length),
    };
  }
}

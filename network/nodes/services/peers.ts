import type { MeshFreezer } from "../../../api/mesh/mesh-services.ts";
import type { Peers } from "../../../api/mesh/peers.ts";
import type { ToldTasks } from "../../../api/mesh/task-api.ts";
import type { CircuitFailure } from "../../../api/services/circuit-failure.ts";
import type { Trace } from "../../../api/services/trace-api.ts";
import type { OperatingMode } from "../../../coordination/safeguards/operating-mode.ts";
import { sectorAddress } from "../../../coordination/topology/address.ts";
import type { DistributedServices } from "./distributed-services.ts";

/**
 * The {@link Peers} of a multi-node mesh. The local services take it in their constructors, before the distributed
 * services can be built on top of them. Until {@link bind} it answers as on a single node.
 */
export class DistributedPeers implements Peers {
  #services: DistributedServices | undefined;

  bind(services: DistributedServices): void {
    this.#services = services;
  }

  isLeader(): boolean {
    return this.#services?.nodes.member?.isLeader ?? true;
  }

  publishMode(mode: OperatingMode, forced: boolean): Promise<unknown> | undefined {
    return this.#services?.nodes.joined.updateConfig(() => ({ mode, forced }));
  }

  hostOfSector(sector: number): string {
    return this.#services?.nodes.hostOf(sectorAddress(sector)) ?? "unknown";
  }

  reportFailure(sector: number, failure: CircuitFailure): void {
    this.#services?.circuits.forward(sector, failure);
  }

  tasks(): readonly ToldTasks[] {
    return this.#services?.gossip.tasks() ?? [];
  }

  withdrawTasks(agent: string, asks: readonly number[]): Promise<boolean> | undefined {
    return this.#services?.tasks.withdrawRemote(agent, asks);
  }

  async hasOperation(messageId: string): Promise<boolean> {
    return this.#services?.operations.isRemote(messageId) ?? false;
  }

  trace(messageId: string): Promise<Trace> | undefined {
    return this.#services?.traces.of(messageId);
  }

  freezer(): MeshFreezer | undefined {
    return this.#services?.freezer;
  }
}

import { MeshError, MeshStoppedError } from "../../../../base/api/actor/errors.ts";
import type { OperationProgress, Operations } from "../../../../base/api/mesh/operation-api.ts";
import { defined } from "../../../../base/coordination/primitives/values.ts";
import { logFailure } from "../../../../base/platform/log-failure.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import { type AgendaNodes, RESIGNED } from "../../../../operations/agenda/agenda-nodes.ts";
import {
  type AgendaRecord,
  decodeItem,
  isRecord,
} from "../../../../operations/agenda/agenda-record.ts";
import {
  type CallOptions,
  collectingFaults,
  type Outcome,
} from "../../../../operations/orchestrator/open-operations.ts";
import type { OperationResult } from "../../../../operations/orchestrator/operation-entry.ts";
import { STOPPED_BUT_STORED } from "../../../../operations/orchestrator/operation-ports.ts";
import { ORCHESTRATOR } from "../leases/lease-records.ts";
import type { SharedAgenda } from "../leases/shared-agenda.ts";
import type { NodeParts } from "../node-parts.ts";
import { type JoinedResults, LONGEST_ASK_MS, type OfferedResult } from "./joined-results.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";
import { AGREE_MS, hasMoved } from "./operation-ids.ts";

/** Delay before a call goes to the orchestrator's node again, ms. */
const AGAIN_MS = 100;

/** A call that a node passes to the orchestrator's node. */
export interface PassedCall extends Pick<CallOptions, "ageMs" | "timeoutMs"> {
  readonly record: AgendaRecord;
  /** The calling node's name, and what tells its calls apart. */
  readonly node: string;
  readonly token: string;
  readonly wantsProgress: boolean;
}

/** Dependencies of {@link DistributedAgenda}. */
export interface DistributedAgendaPorts extends NodeParts<"endpoint" | "clock" | "later" | "log"> {
  readonly local: Pick<LocalServices, "agenda" | "entrance" | "operations" | "state">;
  readonly nodes: NodeClient;
  readonly results: JoinedResults;
  readonly operations: Pick<Operations, "cancel"> & Pick<AgendaNodes, "follow" | "withdraw">;
}

/**
 * Lets the agenda of the orchestrator's node lead, and passes all nodes' calls to it. A caller that loses that node repeats its call
 * at the next one, where it joins the operation by its id.
 */
export class DistributedAgenda implements AgendaNodes {
  readonly #ports: DistributedAgendaPorts;
  /** By token: the other nodes' calls that run here, and the `onProgress` of this node's calls. */
  readonly #served = new Map<string, AbortController>();
  readonly #followers = new Map<string, (progress: OperationProgress) => void>();
  #calls = 0;

  constructor(ports: DistributedAgendaPorts) {
    this.#ports = ports;
    ports.local.agenda.nodes = this;
    ports.nodes.handle({
      "agenda.call": (call) => this.#serve(call),
      "agenda.abort": (token) =>
        this.#served
          .get(token)
          ?.abort(
            new MeshError(
              "MESH_CANCELLED",
              "the operation was cancelled by the signal of a caller",
            ),
          ),
      "agenda.reset": (name) => this.#resetHere(name),
      "agenda.progress": (token, progress) => this.#followers.get(token)?.(progress),
    });
  }

  get #shared(): SharedAgenda {
    return this.#ports.endpoint.agenda as SharedAgenda;
  }

  get hasRole(): boolean {
    return this.#shared.isLeading && !this.#ports.endpoint.operations.lacksLease;
  }

  get isAlone(): boolean {
    return this.#ports.nodes.others.length === 0;
  }

  items(isMeant?: (key: string) => boolean): Uint8Array[] {
    return this.#ports.endpoint.agenda?.items(isMeant) ?? [];
  }

  follow(record: AgendaRecord): Promise<Outcome | undefined> {
    return this.#ports.operations.follow(record);
  }

  withdraw(record: AgendaRecord): Promise<boolean> {
    return this.#ports.operations.withdraw(record);
  }

  /** See `Operations.resetSchedule`. */
  async resetSchedule(name: string): Promise<void> {
    const { nodes } = this.#ports;
    const node = nodes.hostOf(ORCHESTRATOR);
    try {
      if (node === undefined) throw RESIGNED;
      await nodes.askOwner(node, "agenda.reset", [name], AGREE_MS);
    } catch (error) {
      if (!hasMoved(error)) throw error;
      const text = `no node with the orchestrator's role has confirmed the reset of ${name}; check health, and retry`;
      throw new MeshError("MESH_NODES_APART", text, { cause: error });
    }
  }

  #resetHere(name: string): Promise<void> {
    this.tick();
    return this.#ports.local.agenda.resetSchedule(name);
  }

  /** The stored records with this id, as far as this node has seen them. */
  recordsOf(id: string): AgendaRecord[] {
    return this.items((key) => key.startsWith(`${id} `))
      .map(decodeItem)
      .filter(isRecord);
  }

  /** Begins or ceases to lead as the orchestrator's role has moved. Called about once a second. */
  tick(): void {
    const { local, nodes } = this.#ports;
    const { agenda } = local;
    const shared = this.#shared;
    if (agenda.isLeading && !shared.isLeading) this.#resign();
    local.operations.releaseSuperseded(RESIGNED);
    const isStopping = local.state() === "stopping" || local.state() === "stopped";
    if (agenda.isLeading || isStopping || !agenda.hasStarted || nodes.member?.isLeader !== true)
      return;
    // A write of the previous node may arrive late. This node then begins again, with what the store has.
    shared.onForeignChange = () => agenda.isLeading && this.#resign();
    shared.lead();
    agenda.store.keeper = shared;
    agenda.lead(shared.items());
  }

  #resign(): void {
    this.#shared.resign();
    this.#ports.local.agenda.resign();
  }

  /** Resolves when this node's changes are in the shared store, or cannot be stored. Call it before the node gives up its role. */
  async flush(): Promise<void> {
    const { endpoint, log } = this.#ports;
    await endpoint.agenda
      ?.written()
      .catch(
        logFailure(log, "warn", "could not store the latest changes of the waiting operations"),
      );
  }

  async submit(record: AgendaRecord, options: CallOptions): Promise<OperationResult> {
    const { nodes, local, clock, later } = this.#ports;
    const { id } = record.request;
    const { signal, timeoutMs = AGREE_MS } = options;
    const calledMs = clock.nowMs();
    for (let seenMs = calledMs; ; await pauseOn(later, AGAIN_MS)) {
      const isStored = this.recordsOf(id).length > 0;
      if (local.state() === "stopping" || local.state() === "stopped")
        throw isStored ? new MeshStoppedError(STOPPED_BUT_STORED) : new MeshStoppedError();
      if (signal?.aborted) return this.#cancelLost(id, signal);
      if (isStored) seenMs = clock.nowMs();
      if (clock.nowMs() - seenMs > Math.min(timeoutMs, AGREE_MS))
        throw new MeshError(
          "MESH_NODES_APART",
          `no node with the orchestrator's role has accepted the operation ${id}; check the status, and retry`,
        );
      const node = nodes.hostOf(ORCHESTRATOR);
      const aged = { ...options, ageMs: clock.nowMs() - calledMs };
      try {
        if (node !== undefined)
          return await (node === nodes.name
            ? this.#callHere(record, aged)
            : this.#pass(node, record, aged));
      } catch (error) {
        if (!hasMoved(error)) throw error;
      }
    }
  }

  /** The caller's signal has aborted while no node had its call. */
  async #cancelLost(id: string, signal: AbortSignal): Promise<never> {
    await this.#ports.operations.cancel(id).catch((error) => {
      if (error.code !== "MESH_UNKNOWN_OPERATION") throw error;
    });
    throw signal.reason;
  }

  #callHere(record: AgendaRecord, options: CallOptions): Promise<OperationResult> {
    const { agenda, entrance } = this.#ports.local;
    this.tick();
    if (!agenda.isLeading) throw RESIGNED;
    return entrance.callHere(record, options);
  }

  async #pass(node: string, record: AgendaRecord, options: CallOptions): Promise<OperationResult> {
    const { nodes, results } = this.#ports;
    const { signal, onProgress, ageMs, timeoutMs } = options;
    const token = `${nodes.joined.key} ${++this.#calls}`;
    const call = {
      record,
      node: nodes.name,
      token,
      wantsProgress: onProgress !== undefined,
      ...defined({ ageMs, timeoutMs }),
    };
    const faults: unknown[] = [];
    // If the node is gone, the call itself fails too.
    const abort = (): unknown => nodes.ask(node, "agenda.abort", [token]).catch(() => {});
    if (onProgress !== undefined) this.#followers.set(token, collectingFaults(onProgress, faults));
    signal?.addEventListener("abort", abort, { once: true });
    try {
      const result = results.open(
        node,
        await nodes.ask(node, "agenda.call", [call], LONGEST_ASK_MS),
      );
      if (faults.length > 0) throw faults[0];
      return result;
    } catch (error) {
      throw signal?.aborted && (error as MeshError).code === "MESH_CANCELLED"
        ? signal.reason
        : error;
    } finally {
      this.#followers.delete(token);
      signal?.removeEventListener("abort", abort);
    }
  }

  async #serve({
    record,
    node,
    token,
    wantsProgress,
    ...options
  }: PassedCall): Promise<OfferedResult> {
    const { nodes, results } = this.#ports;
    const controller = new AbortController();
    // Progress is only a report, and the operation goes on if its caller is gone.
    const onProgress = (progress: OperationProgress): unknown =>
      nodes.ask(node, "agenda.progress", [token, progress]).catch(() => {});
    this.#served.set(token, controller);
    try {
      const live = { ...options, signal: controller.signal, ...(wantsProgress && { onProgress }) };
      return results.offer(await this.#callHere(record, live));
    } finally {
      this.#served.delete(token);
    }
  }
}

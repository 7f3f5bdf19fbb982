import { MeshError, MeshStoppedError } from "../../../../base/api/actor/errors.ts";
import type { JoinedNode } from "../../../../base/api/mesh/node-api.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { OperationEntry } from "../../../../operations/orchestrator/operation-entry.ts";
import type { NodeParts } from "../node-parts.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";

/** How long the nodes get to agree on an id, including a takeover, ms. */
export const AGREE_MS = 30_000;
/** Delay before the nodes are asked again, ms. */
const AGAIN_MS = 25;
/** Timeout of one round of questions, ms. */
const ROUND_MS = 5_000;
/** How long a new operation waits for a starting node, whose journal may have its id, ms. */
const STARTING_MS = 10_000;

/** The errors after which another node may have the operation. */
const MOVED: readonly unknown[] = ["MESH_NODE_SILENT", "MESH_STOPPED", "MESH_NOT_JOINED"];

/** Whether an error says that the asked node is gone, so that another may have the operation now. */
export function hasMoved(error: unknown): boolean {
  return MOVED.includes((error as MeshError | undefined)?.code);
}

/** What a node has to do with an id. */
export interface IdState {
  /**
   * `coordinates`: it runs the operation. `cancels`: it is cancelling it. `claims`: it is about to start or resume it.
   * `keeps`: it has the record of another node's operation. `recovers`: its journal has the operation, or may have it.
   * `stores`: the shared store has a waiting record, which the orchestrator's node is about to take. `catches-up`: its agents do.
   */
  readonly role:
    | "coordinates"
    | "cancels"
    | "claims"
    | "keeps"
    | "recovers"
    | "stores"
    | "catches-up"
    | "none";
  /** Set if the node has the result of a recent operation with the id. */
  readonly ended?: { readonly agoMs: number; readonly isCancelled: boolean };
  /** The revision of the shared record that the node has seen. */
  readonly revision: number;
}

/** A question about an id. */
export interface IdSearch {
  readonly id: string;
  /** `call` and `resume` claim the id if no node has it. A call that has joined an operation `follow`s it. */
  readonly purpose: "call" | "resume" | "follow" | "cancel";
  /** When the call was made, ms of the mesh clock. */
  readonly calledMs?: number;
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Dependencies of {@link OperationIds}. */
export interface OperationIdPorts extends NodeParts<"endpoint" | "clock" | "later"> {
  readonly local: Pick<LocalServices, "operations" | "state">;
  readonly nodes: NodeClient;
  /** Whether the agenda has a record with this id that waits. */
  isWaiting(id: string): boolean;
  /** The operations that have just ended here, by id, with their ends in ms of the mesh clock. */
  readonly recent: ReadonlyMap<string, { readonly entry: OperationEntry; readonly endMs: number }>;
}

/**
 * Finds the node that coordinates the operation with an id, and lets only one node start it. A node marks its claim, asks
 * all others, and starts only if none of them has a claim or an operation. Of several claims, that of the first name stays.
 */
export class OperationIds {
  readonly #ports: OperationIdPorts;
  readonly #claims = new Map<string, IdSearch>();
  /** The journaled operations that this node has claimed, and that wait for the others of its journal. */
  readonly #resuming = new Set<string>();

  constructor(ports: OperationIdPorts) {
    this.#ports = ports;
    ports.nodes.handle({ "operations.state": (id) => this.#stateOf(id) });
  }

  #stateOf(id: string): IdState {
    const { recent, clock } = this.#ports;
    const state = { role: this.#roleOf(id), revision: this.#member.config.number };
    const last = recent.get(id);
    if (last === undefined) return state;
    const isCancelled = last.entry.controller.signal.aborted;
    return { ...state, ended: { agoMs: clock.nowMs() - last.endMs, isCancelled } };
  }

  #roleOf(id: string): IdState["role"] {
    const { local, endpoint } = this.#ports;
    const entry = local.operations.entryOf(id);
    if (entry?.controller.signal.aborted) return "cancels";
    const isJournaled = entry?.phase === "recovering";
    if (entry !== undefined && (!isJournaled || this.#resuming.has(id))) return "coordinates";
    if (this.#claims.has(id)) return "claims";
    if (endpoint.operations.taken.records.hasId(id)) return "keeps";
    if (isJournaled || local.state() === "starting") return "recovers";
    if (this.#ports.isWaiting(id)) return "stores";
    return local.operations.entriesOf(id).length > 0 ? "catches-up" : "none";
  }

  /** Call it when an operation has ended on this node. */
  onEnded({ id }: OperationEntry): void {
    if (id !== undefined) this.#resuming.delete(id);
  }

  /** Whether this node may resume a journaled operation, which it then coordinates. `isOver` is checked last. */
  claimJournaled(id: string, isOver: () => Promise<boolean>): Promise<boolean> {
    return this.find(
      { id, purpose: "resume" },
      () => false,
      async () => {
        if (await isOver()) return () => false;
        return () => this.#resuming.add(id).has(id);
      },
    );
  }

  /**
   * Calls `found` with the node that has the operation or its result. If there is none, awaits `prepare`, and calls what that
   * returns while no other node can take the id. Rejects with MESH_NODES_APART if the nodes do not agree in time, and with
   * the signal's reason.
   */
  async find<T>(
    search: IdSearch,
    found: (node: string) => T | Promise<T>,
    prepare: () => Promise<() => T | Promise<T>>,
  ): Promise<T> {
    try {
      const node = await this.#coordinatorOf(search);
      // Not awaited, so that the claim ends when the operation has begun.
      return node === undefined ? (await prepare())() : found(node);
    } finally {
      this.#release(search);
    }
  }

  #release(search: IdSearch): void {
    if (this.#claims.get(search.id) === search) this.#claims.delete(search.id);
  }

  get #member(): JoinedNode {
    const { member } = this.#ports.nodes;
    if (member === undefined) throw new MeshStoppedError();
    return member;
  }

  async #coordinatorOf(search: IdSearch): Promise<string | undefined> {
    const { nodes, endpoint, clock, later } = this.#ports;
    const { id, purpose, timeoutMs = AGREE_MS, signal } = search;
    const isClaim = purpose === "call" || purpose === "resume";
    const startMs = clock.nowMs();
    let yields = false;
    for (; ; await pauseOn(later, AGAIN_MS)) {
      signal?.throwIfAborted();
      this.#release(search);
      const nowMs = clock.nowMs();
      const waitedMs = nowMs - startMs;
      const ageMs = nowMs - (search.calledMs ?? nowMs);
      const { key } = this.#member;
      const own = this.#stateOf(id);
      if (hasOperation(own, purpose, ageMs)) return nodes.name;
      // A call must not join this node's journaled operation before the nodes have agreed on that.
      const isOwnBusy = isBusy(own, purpose, 0);
      const isClaimed = isClaim && !yields && !isOwnBusy;
      if (isClaimed) this.#claims.set(id, search);
      const roundMs = Math.max(AGAIN_MS, Math.min(ROUND_MS, timeoutMs - waitedMs));
      const replies = await nodes.askOthers("operations.state", [id], roundMs);
      const found = replies.find(({ value }) => value && hasOperation(value, purpose, ageMs));
      if (found !== undefined) return found.node;
      yields = replies.some(({ node, value }) => value?.role === "claims" && node < nodes.name);
      const { number } = this.#member.config;
      const busy = replies.find(
        ({ value }) => !value || isBusy(value, purpose, waitedMs) || value.revision > number,
      );
      // Without its lease, this node may not know all the others.
      const isCurrent = !endpoint.operations.lacksLease && this.#member.key === key;
      // A takeover may have brought the operation here meanwhile.
      const isSame = this.#roleOf(id) === (isClaimed ? "claims" : own.role);
      if (busy === undefined && !isOwnBusy && isCurrent && isSame && isClaimed === isClaim)
        return undefined;
      if (clock.nowMs() - startMs < timeoutMs) continue;
      const why = isCurrent
        ? (busy?.error?.message ?? "the operation is between two nodes")
        : "this node cannot reach the shared store";
      throw new MeshError(
        "MESH_NODES_APART",
        `id: cannot find out which node has the operation ${id}, because ${why}; check the status, and retry`,
      );
    }
  }
}

/** Whether a search ends at a node. A call that is `ageMs` old gets the result of an operation that has ended since. */
function hasOperation(
  { role, ended }: IdState,
  purpose: IdSearch["purpose"],
  ageMs: number,
): boolean {
  if (role === "coordinates") return true;
  if (role === "catches-up" && purpose === "cancel") return true;
  // A new call replaces a cancelled operation.
  if (role === "cancels") return purpose !== "call";
  return ended !== undefined && ended.agoMs < ageMs && !(ended.isCancelled && purpose === "call");
}

/** Whether a search that has taken `waitedMs` must wait for a node. */
function isBusy({ role }: IdState, purpose: IdSearch["purpose"], waitedMs: number): boolean {
  if (role === "stores") return purpose !== "resume";
  if (role !== "recovers") return role !== "none" && role !== "catches-up";
  return purpose === "cancel" || (purpose === "call" && waitedMs < STARTING_MS);
}

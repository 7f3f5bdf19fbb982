import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { ScheduleStatus } from "../../../../base/api/mesh/open-operations-api.ts";
import type {
  CancelResult,
  OpenOperation,
  Operations,
} from "../../../../base/api/mesh/operation-api.ts";
import { setNewest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { defined } from "../../../../base/coordination/primitives/values.ts";
import { wallNowMs, wallOffsetMs } from "../../../../base/platform/clock.ts";
import { logFailure } from "../../../../base/platform/log-failure.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import {
  type AgendaRecord,
  askedOf,
  dueDateOf,
  windowEndOf,
} from "../../../../operations/agenda/agenda-record.ts";
import type {
  CallOptions,
  OtherNodes,
  Outcome,
} from "../../../../operations/orchestrator/open-operations.ts";
import type {
  OperationEntry,
  OperationResult,
} from "../../../../operations/orchestrator/operation-entry.ts";
import {
  type Asked,
  checkId,
  unknownOperation,
} from "../../../../operations/orchestrator/operation-request.ts";
import type { NodeParts } from "../node-parts.ts";
import { DistributedAgenda } from "./agenda.ts";
import { EndedOperations } from "./ended-operations.ts";
import { JoinedResults, LONGEST_ASK_MS, type OfferedResult } from "./joined-results.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";
import { AGREE_MS, hasMoved, OperationIds } from "./operation-ids.ts";

/** How long, and for how many operations, a result is kept for the calls that follow it from another node, ms. */
const RECENT_MS = AGREE_MS;
const MAX_RECENT = 256;
/** A cancellation is stored for this long after its operation's deadline. It covers clock skew and later phases, ms. */
const CANCELLED_MS = 3_600_000;
/** Delay before a lost coordinator's operation is looked up again, ms. */
const AGAIN_MS = 50;

/** Dependencies of {@link DistributedOpenOperations}. */
export interface OpenOperationPorts extends NodeParts<"endpoint" | "clock" | "later" | "log"> {
  readonly local: Pick<LocalServices, "agenda" | "entrance" | "gathers" | "operations" | "state">;
  readonly nodes: NodeClient;
}

/** Lists, joins and cancels the operations of all nodes. The coordinating node does the work, and the others ask it. */
export class DistributedOpenOperations implements Operations, OtherNodes {
  readonly ended: EndedOperations;
  readonly agenda: DistributedAgenda;
  readonly #ports: OpenOperationPorts;
  readonly #ids: OperationIds;
  readonly #results: JoinedResults;
  readonly #recent = new Map<string, { readonly entry: OperationEntry; readonly endMs: number }>();

  constructor(ports: OpenOperationPorts) {
    const { nodes, local, clock } = ports;
    this.#ports = ports;
    this.ended = new EndedOperations(nodes, () => wallNowMs(clock));
    this.#results = new JoinedResults(nodes);
    this.agenda = new DistributedAgenda({ ...ports, results: this.#results, operations: this });
    const isWaiting = (id: string): boolean =>
      this.agenda.recordsOf(id).some(({ phase }) => phase === "waiting");
    this.#ids = new OperationIds({ ...ports, recent: this.#recent, isWaiting });
    nodes.handle({
      "operations.join": (asked) => this.#offer(asked),
      "operations.cancel": (id) => this.#cancelHere(id),
    });
    local.operations.otherNodes = this;
  }

  list(): readonly OpenOperation[] {
    const { local, endpoint, nodes } = this.#ports;
    const own = local.operations.list().map((each) => ({ ...each, node: nodes.name }));
    const others = [...(nodes.member?.others ?? [])].flatMap(([node, key]) =>
      (endpoint.gossip?.counts.get(key)?.operations ?? []).map((each) => ({ ...each, node })),
    );
    return [...own, ...others].sort((a, b) => (a.arrivalMs ?? 0) - (b.arrivalMs ?? 0));
  }

  async cancel(id: string): Promise<CancelResult> {
    checkId(id);
    const { nodes } = this.#ports;
    const cancelAt = (node: string): Promise<CancelResult> =>
      nodes.askOwner(node, "operations.cancel", [id], AGREE_MS).catch((error) => {
        throw hasMoved(error) ? unconfirmed(id, error.message) : error;
      });
    return this.#ids.find({ id, purpose: "cancel" }, cancelAt, () =>
      Promise.reject(unknownOperation(id)),
    );
  }

  schedules(): readonly ScheduleStatus[] {
    return this.#ports.local.operations.schedules();
  }

  resetSchedule(name: string): Promise<void> {
    return this.agenda.resetSchedule(name);
  }

  /** See `AgendaNodes.follow`. */
  async follow(record: AgendaRecord): Promise<Outcome | undefined> {
    const calledMs = this.#ports.clock.nowMs() - RECENT_MS;
    // Like a cancellation, it waits for the nodes that are starting, whose journals may have the operation.
    const search = { id: record.request.id, purpose: "cancel", calledMs } as const;
    const node = await this.#ids.find<string | undefined>(
      search,
      (found) => found,
      async () => () => undefined,
    );
    if (node === undefined) return undefined;
    try {
      return { result: await this.#follow(node, askedOf(record), calledMs) };
    } catch (error) {
      const { code } = error as MeshError;
      if (code === "MESH_NODES_APART" || hasMoved(error)) throw error;
      return code === "MESH_UNKNOWN_OPERATION" ? undefined : { error: error as Error };
    }
  }

  /** See `AgendaNodes.withdraw`. */
  async withdraw(record: AgendaRecord): Promise<boolean> {
    const {
      messageId,
      request: { id },
    } = record;
    const { clock, endpoint } = this.#ports;
    // First, so that neither a takeover nor a journal resumes it after the cancellation has found nothing.
    await this.ended.add({
      messageIds: [messageId],
      untilMs: Math.ceil(windowEndOf(record)) + CANCELLED_MS,
    });
    const cancelled = await this.cancel(id).catch((error) => {
      if (error.code !== "MESH_UNKNOWN_OPERATION") throw error;
    });
    const isAhead = dueDateOf(record) > wallNowMs(clock);
    // The occurrence that replaces it may have the same id.
    if (this.ended.hasId(id)) await this.ended.freeId(id);
    this.#recent.delete(id);
    if (cancelled !== undefined) return cancelled.acted === 0;
    return (
      isAhead ||
      !(
        endpoint.operations.taken.records.wasReported(messageId) ||
        (await this.#othersHad(messageId))
      )
    );
  }

  async #othersHad(messageId: string): Promise<boolean> {
    const { nodes } = this.#ports;
    const answers = nodes.others.map((node) => nodes.ask(node, "operations.had", [messageId]));
    return (await Promise.all(answers)).includes(true);
  }

  async #cancelHere(id: string): Promise<CancelResult> {
    const { local, endpoint, nodes } = this.#ports;
    const result = await local.operations.cancel(id);
    // Ahead of the answer, so that the caller's list no longer has the operation.
    endpoint.sendGossip(nodes.member?.others.values() ?? []);
    return result;
  }

  call<Result>(
    asked: Asked,
    { signal, timeoutMs, ageMs = 0 }: CallOptions,
    here: () => Promise<Result>,
  ): Promise<Result> {
    const id = asked.request?.id as string;
    const { nodes, local, clock } = this.#ports;
    const calledMs = clock.nowMs() - ageMs;
    const join = (node: string): Promise<Result> =>
      node === nodes.name && local.operations.entryOf(id) !== undefined
        ? here()
        : (this.#join(node, asked, calledMs, signal) as Promise<Result>);
    return this.#ids.find({ id, purpose: "call", calledMs, signal, timeoutMs }, join, async () => {
      if (this.ended.hasId(id)) await this.ended.freeId(id);
      return here;
    });
  }

  /** Awaits the result of another node's operation. `signal` cancels it. */
  #join(
    node: string,
    asked: Asked,
    calledMs: number,
    signal: AbortSignal | undefined,
  ): Promise<OperationResult> {
    const id = asked.request?.id as string;
    return new Promise((resolve, reject) => {
      const abort = (): void =>
        void this.cancel(id).then(
          () => reject(signal?.reason),
          (error) => reject(error.code === "MESH_UNKNOWN_OPERATION" ? signal?.reason : error),
        );
      if (signal?.aborted) return abort();
      signal?.addEventListener("abort", abort, { once: true });
      this.#follow(node, asked, calledMs)
        .then(resolve, (error) => signal?.aborted || reject(error))
        .finally(() => signal?.removeEventListener("abort", abort));
    });
  }

  /** Follows the operation from node to node. It never starts the operation, which may have ended unseen. */
  async #follow(first: string, asked: Asked, calledMs: number): Promise<OperationResult> {
    const { nodes, later } = this.#ports;
    const id = asked.request?.id as string;
    const text = `id: the operation ${id} has ended, and its result was lost with its node; see history before you repeat it`;
    for (let node = first; ;) {
      try {
        if (node === nodes.name) return await this.#resultOf(asked);
        const offered = await nodes.ask(node, "operations.join", [asked], LONGEST_ASK_MS);
        return this.#results.open(node, offered);
      } catch (error) {
        if (node === nodes.name || !hasMoved(error)) throw error;
      }
      await pauseOn(later, AGAIN_MS);
      node = await this.#ids.find(
        { id, purpose: "follow", calledMs },
        (next) => next,
        () => Promise.reject(new MeshError("MESH_UNKNOWN_OPERATION", text)),
      );
    }
  }

  async #offer(asked: Asked): Promise<OfferedResult> {
    return this.#results.offer(await this.#resultOf(asked));
  }

  async #resultOf(asked: Asked): Promise<OperationResult> {
    const { local, nodes } = this.#ports;
    const id = asked.request?.id as string;
    const entry = local.operations.entryOf(id) ?? this.#recent.get(id)?.entry;
    if (entry === undefined)
      throw new MeshError("MESH_NODE_SILENT", `${nodes.name} no longer has the operation ${id}`);
    return local.operations.join(entry, asked);
  }

  /** Whether this node must not resume a journaled operation, because another has it or it has ended. */
  async isElsewhere(messageId: string, id: string): Promise<boolean> {
    const wasReported = async (): Promise<boolean> =>
      this.ended.has(messageId, id) || this.#othersHad(messageId);
    // A node that has the record resumes the operation. An error here is retried by the claim.
    if (await wasReported().catch(() => false)) return true;
    return !(await this.#ids.claimJournaled(id, wasReported));
  }

  async confirmCancellation(entry: OperationEntry): Promise<void> {
    const { nodes, local } = this.#ports;
    const id = entry.id as string;
    // No other node has anything of an operation that was only a record.
    if (entry.gathers.length === 0 && entry.phase !== "recovering") return;
    try {
      await this.#storeEnd(entry, CANCELLED_MS);
    } catch (error) {
      throw unconfirmed(id, (error as Error).message);
    }
    // The question follows the end on the same link. A node that is declared dead meanwhile has no lease to act under.
    const { others } = nodes.joined;
    for (const { node, error } of await nodes.askOthers("operations.had", [id]))
      if (error !== undefined && nodes.member?.others.get(node) === others.get(node))
        throw unconfirmed(id, error.message);
    if (!entry.gathers.some((gather) => local.gathers.isSuperseded(gather))) return;
    // The caller's signal has ended only this node's copy.
    const cancelAt = (node: string): unknown =>
      node === nodes.name || nodes.ask(node, "operations.cancel", [id], AGREE_MS);
    await this.#ids.find({ id, purpose: "cancel" }, cancelAt, async () => () => {});
  }

  onEnded(entry: OperationEntry): void {
    const { local, clock, log } = this.#ports;
    const { id, asked, gathers, isStored, isResumed, controller } = entry;
    this.#ids.onEnded(entry);
    if (id === undefined || gathers.length === 0 || local.state() === "stopping") return;
    if (gathers.some((gather) => local.gathers.isSuperseded(gather))) return;
    if (entry.phase === "catching-up") return;
    const hasId = asked.request?.id !== undefined;
    if (hasId) setNewest(this.#recent, id, { entry, endMs: clock.nowMs() }, MAX_RECENT);
    // A node that is down may have the same operation in its journal.
    if (isStored && (hasId || isResumed) && !controller.signal.aborted)
      this.#storeEnd(entry, 0).catch(
        logFailure(log, "warn", "could not store the end of an operation", { operation: id }),
      );
  }

  async #storeEnd(entry: OperationEntry, afterDeadlineMs: number): Promise<void> {
    const { clock } = this.#ports;
    const plans = entry.gathers.map(({ plan }) => plan);
    const deadlineMs = Math.max(entry.arrivalMs, ...plans.map((plan) => plan.deadlineMs));
    if (deadlineMs + afterDeadlineMs <= clock.nowMs()) return;
    await this.ended.add({
      messageIds: plans.map(({ facts }) => facts.messageId),
      untilMs: Math.ceil(deadlineMs + afterDeadlineMs + wallOffsetMs(clock)),
      ...defined({ id: entry.id }),
    });
  }

  /** Called about once a second. */
  tick(): void {
    this.agenda.tick();
    const oldestMs = this.#ports.clock.nowMs() - RECENT_MS;
    for (const [id, { endMs }] of this.#recent) if (endMs < oldestMs) this.#recent.delete(id);
  }
}

function unconfirmed(id: string, why: string): MeshError {
  return new MeshError(
    "MESH_NODES_APART",
    `the cancellation of ${id} is not confirmed, so some agents may still act: ${why}. If operations lists it again, cancel it again`,
  );
}

import { operationIdOf } from "../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import type { Cut, CutGather } from "../base/api/mesh/cut.ts";
import type { Peers } from "../base/api/mesh/peers.ts";
import { wallOffsetMs } from "../base/platform/clock.ts";
import type { Agenda } from "../operations/agenda/agenda.ts";
import {
  type AgendaItem,
  type AgendaRecord,
  decodeItem,
  isRecord,
  keyOf,
  loadsAgents,
  recordBefore,
} from "../operations/agenda/agenda-record.ts";
import type { JournalKeeper } from "../operations/agenda/journal-keeper.ts";
import type { SectorShare } from "../operations/orchestrator/gather.ts";
import type { OperationJournal } from "../operations/orchestrator/operation-journal.ts";
import { dueMsOf, type UnfinishedOperation } from "../operations/orchestrator/operation-record.ts";
import type { Orchestrator } from "../operations/orchestrator/orchestrator.ts";
import type { StoredRoutes } from "../operations/orchestrator/stored-routes.ts";
import { carriedOperations } from "./freeze/carried-operations.ts";

/** Dependencies of {@link UnfinishedOperations}. */
export interface UnfinishedPorts {
  readonly thread: ThreadContext;
  readonly orchestrator: Orchestrator;
  readonly journal: OperationJournal | undefined;
  /** Undefined without a journal, and on several nodes, which share their routes. */
  readonly routes: StoredRoutes | undefined;
  /** Undefined in the same cases. */
  readonly keeper: JournalKeeper | undefined;
  readonly agenda: Agenda;
  readonly peers: Peers;
}

/** The errors with which a resumed operation ends as it should. */
const ORDINARY_ENDS: readonly unknown[] = ["MESH_CANCELLED", "MESH_NOTHING_LEFT", "MESH_STOPPED"];

/** Resumes operations that another process started, and logs their results. */
export class UnfinishedOperations {
  readonly #ports: UnfinishedPorts;

  constructor(ports: UnfinishedPorts) {
    this.#ports = ports;
  }

  /** Resumes the operations of the starting cut and of the journal, and starts the agenda with their records. */
  resumePending(from: Cut | undefined, nowMs: number): void {
    const { thread, journal, routes, keeper, agenda } = this.#ports;
    if (from !== undefined)
      for (const { gather, shares } of carriedOperations(from, thread.view.topology).operations)
        this.resumeOperation(gather, shares, nowMs - from.takenMs + (from.wallOffsetMs ?? 0));
    const carried = (from?.agenda ?? []).map((text) => Buffer.from(text, "base64"));
    const unfinished = journal?.takeUnfinished(nowMs);
    const kept = [...(unfinished?.agenda.values() ?? [])];
    let attempts = unfinished?.attempts ?? [];
    const unsent: AgendaRecord[] = [];
    if (journal !== undefined && unfinished !== undefined) {
      routes?.restore(unfinished.routes);
      for (const [number, bytes] of unfinished.agenda)
        if (keeper === undefined) journal.forget(number);
        else keeper.adopt(keyOf(decodeItem(bytes)), number);
      const items = (agenda.nodes?.items() ?? kept).map(decodeItem);
      const dropped = unfinished.operations.filter((operation) => {
        if (this.#isOfRemovedSchedule(operation, items)) return true;
        const record = this.#recordToBeginAgain(operation, items, nowMs);
        return record !== undefined && unsent.push(record) > 0;
      });
      for (const { operation } of dropped) journal.forget(operation);
      attempts = attempts.filter(
        ({ request }) => !dropped.some(({ plan }) => plan.request?.id === request.id),
      );
      this.#resumeJournaled(
        journal,
        unfinished.operations.filter((each) => !dropped.includes(each)),
        nowMs,
      );
    }
    agenda.start({
      items: keeper === undefined ? [...kept, ...carried] : carried,
      attempts,
      unsent,
    });
    if (agenda.nodes === undefined) agenda.lead(keeper === undefined ? [] : kept);
  }

  /** On several nodes, its agents could act before the next orchestrator has withdrawn it. A single node does that at once. */
  #isOfRemovedSchedule({ messageId }: UnfinishedOperation, items: readonly AgendaItem[]): boolean {
    const { agenda } = this.#ports;
    const schedule = items.filter(isRecord).find((each) => each.messageId === messageId)?.schedule;
    return agenda.nodes !== undefined && schedule !== undefined && !agenda.declares(schedule);
  }

  /** The record of an operation that loads its agents again: none has acted, and they have other rows now. */
  #recordToBeginAgain(
    { messageId, hasActs, earlier, arrivalMs }: UnfinishedOperation,
    items: readonly AgendaItem[],
    nowMs: number,
  ): AgendaRecord | undefined {
    const record = recordBefore(items, messageId);
    if (record === undefined || !loadsAgents(record) || hasActs || (earlier?.ready ?? 0) > 0)
      return undefined;
    // This node's journal does not have the acts of other nodes.
    const isAlone =
      record.schedule === undefined
        ? this.#ports.agenda.nodes === undefined
        : !record.hadOtherNodes;
    return isAlone || arrivalMs > nowMs ? record : undefined;
  }

  #resumeJournaled(
    journal: OperationJournal,
    operations: readonly UnfinishedOperation[],
    nowMs: number,
  ): void {
    const { thread, orchestrator, agenda } = this.#ports;
    const prepared = operations.map((each) => this.#prepare(journal, each));
    // All are sent together, so that their sectors can keep their order.
    const all = Promise.allSettled(prepared);
    // A sector does not know of the classes that a cascade has yet to run, so later overdue operations wait for its end.
    let phased: Promise<unknown> = all;
    for (const [i, journaled] of operations.entries()) {
      const { plan, messageId, kind, agents } = journaled;
      const operation = operationIdOf({ ...plan, messageId });
      thread.ports.log.info({ operation, kind, agents: agents.length }, "operation resumed");
      const isOverdue = dueMsOf(journaled) <= nowMs;
      const dateMs = dueMsOf(journaled) + wallOffsetMs(thread.ports.clock);
      const records =
        isOverdue && agenda.nodes === undefined ? agenda.line.after(dateMs) : undefined;
      const turn = Promise.all([isOverdue ? phased : all, records]);
      const ended = orchestrator.resumer
        .resumePending(
          journaled,
          turn.then(() => prepared[i]),
        )
        .catch((error) => this.#logFailure(operation, error));
      if (journaled.next !== undefined || plan.request?.strategy === "priority-first")
        phased = Promise.all([phased, ended]);
    }
  }

  /** Undefined if another node has resumed the operation. */
  async #prepare(
    journal: OperationJournal,
    journaled: UnfinishedOperation,
  ): Promise<UnfinishedOperation | undefined> {
    const found = await journal.withDevices(journaled);
    const { plan, messageId } = journaled;
    const id = operationIdOf({ ...plan, messageId });
    return (await this.#ports.peers.hasOperation(messageId, id)) ? undefined : found;
  }

  #logFailure(operation: string | number, error: unknown): void {
    if (ORDINARY_ENDS.includes((error as { code?: unknown } | undefined)?.code)) return;
    const fields = { operation, error: String(error) };
    this.#ports.thread.ports.log.warn(fields, "operation could not be resumed");
  }

  /** Resumes an operation whose timestamps come from a clock that is `shiftMs` behind. */
  resumeOperation(
    gather: CutGather,
    shares: ReadonlyMap<number, SectorShare>,
    shiftMs: number,
  ): void {
    const { log } = this.#ports.thread.ports;
    const { operation, kind } = gather;
    log.info({ operation, kind, sectors: shares.size }, "operation resumed");
    this.#ports.orchestrator.resumer.resumeOperation(gather, shares, shiftMs).then(
      ({ operationId, status, ready, addressed }) =>
        log.info({ operation: operationId, kind, status, ready, addressed }, "operation ended"),
      (error) => this.#logFailure(operation, error),
    );
  }
}

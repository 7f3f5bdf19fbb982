import type { SectorShare } from "../actors/operations/orchestrator/gather.ts";
import type {
  OperationJournal,
  UnfinishedOperation,
} from "../actors/operations/orchestrator/operation-journal.ts";
import type { Orchestrator } from "../actors/operations/orchestrator/orchestrator.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import type { Cut, CutGather } from "../api/mesh/cut.ts";
import type { Peers } from "../api/mesh/peers.ts";
import { carriedOperations } from "./freeze/carried-operations.ts";

/** Resumes operations that another process started, and logs their results. */
export class UnfinishedOperations {
  readonly #thread: ThreadContext;
  readonly #orchestrator: Orchestrator;
  readonly #journal: OperationJournal | undefined;
  readonly #peers: Peers;

  constructor(
    thread: ThreadContext,
    orchestrator: Orchestrator,
    journal: OperationJournal | undefined,
    peers: Peers,
  ) {
    this.#peers = peers;
    this.#thread = thread;
    this.#orchestrator = orchestrator;
    this.#journal = journal;
  }

  /** Resumes the operations of the starting cut and of the journal. */
  resumePending(from: Cut | undefined, nowMs: number): void {
    const { topology } = this.#thread.view;
    if (from !== undefined)
      for (const { gather, shares } of carriedOperations(from, topology).operations)
        this.resumeOperation(gather, shares, nowMs - from.takenMs + (from.wallOffsetMs ?? 0));
    this.#journal?.resumePending(nowMs, (each) => this.#resumeOperation(each));
  }

  /** Resumes a journaled operation, unless another node has already done so. */
  async #resumeOperation(journaled: UnfinishedOperation): Promise<void> {
    if (await this.#peers.hasOperation(journaled.messageId))
      this.#journal?.forget(journaled.operation);
    else await this.#orchestrator.resumePending(journaled);
  }

  /** Resumes an operation whose timestamps come from a clock that is `shiftMs` behind. */
  resumeOperation(
    gather: CutGather,
    shares: ReadonlyMap<number, SectorShare>,
    shiftMs: number,
  ): void {
    const { log } = this.#thread.ports;
    const { operation, kind } = gather;
    log.info({ operation, kind, sectors: shares.size }, "operation resumed");
    this.#orchestrator.resumeOperation(gather, shares, shiftMs).then(
      ({ operationId, status, ready, addressed }) =>
        log.info({ operation: operationId, kind, status, ready, addressed }, "operation ended"),
      (error) => log.warn({ operation, error: String(error) }, "operation could not be resumed"),
    );
  }
}

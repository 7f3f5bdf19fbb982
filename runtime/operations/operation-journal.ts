import { PayloadTooLargeError } from "../../actors/errors.ts";
import { HELD } from "../../mailbox/journal-entry.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import type { CutClasses } from "../api/cut.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import type { ThreadJournal } from "../dispatch/thread-journal.ts";
import type { RunningJournal } from "../journal/journal.ts";
import type { OperationPlan } from "./operation-plan.ts";

/** An operation as the journal has it: what is needed to go on with it after the process has died. */
export interface JournaledOperation {
  /** Number of its first attempt. */
  readonly operation: number;
  readonly messageId: string;
  readonly kind: "scatter-gather" | "cascade";
  readonly plan: Omit<OperationPlan, "at">;
  readonly windowMs: number;
  /** T, ms of the mesh clock; 0 when as soon as they can. */
  readonly arrivalMs: number;
  /** No turn begins after it, ms of the mesh clock. */
  readonly deadlineMs: number;
  /** Of a cascade by priority: the classes that come after this one. */
  readonly next?: CutClasses;
  /** Agents that it is to be done at. */
  readonly agents: Int32Array;
}

/** One that the process before had begun and not ended. */
export interface UnfinishedOperation extends JournaledOperation {
  /** Those of its agents that were READY, whose state is as they left it: they have only to act. */
  readonly ready: readonly number[];
}

/** As it stands encoded: agents by a bit each. */
type Encoded = Omit<JournaledOperation, "agents"> & { readonly map: Uint8Array };

/**
 * Operations that change something, in the journal of their mesh: written down before any agent hears of them, over
 * when all that their agents did is on disk, and gone on with when the process died in between.
 */
export class OperationJournal {
  readonly #dispatcher: Dispatcher;
  readonly #mesh: RunningJournal;
  readonly #codec = PayloadCodec.forwarding();

  constructor(dispatcher: Dispatcher, mesh: RunningJournal) {
    this.#dispatcher = dispatcher;
    this.#mesh = mesh;
  }

  /**
   * Writes an operation down with the open cycle; false without room. Throws when the disk cannot be written, and
   * when the payload is too long.
   */
  open(operation: JournaledOperation): boolean {
    const { fault } = this.#thread;
    if (fault !== undefined) throw fault;
    const { agents, ...rest } = operation;
    const map = new Uint8Array(Math.ceil(this.#dispatcher.view.topology.agents / 8));
    for (const agent of agents) map[agent >>> 3] |= 1 << (agent & 7);
    // As its agents get it, whichever value mode the next process has.
    const { codec } = this.#dispatcher;
    const payload = codec.decodeOwn(codec.encodeKeyed(rest.plan.payload, "payload"));
    const plan = { ...rest.plan, payload };
    const length = this.#codec.encode({ ...rest, plan, map } satisfies Encoded);
    if (this.#thread.opened(operation.operation, this.#codec.bytes.subarray(0, length)))
      return true;
    // For what no agent would be sent there may never be room.
    const { maxPayloadBytes } = this.#dispatcher.plan;
    const bytes = this.#codec.encode(payload);
    if (bytes > maxPayloadBytes) throw new PayloadTooLargeError(bytes, maxPayloadBytes);
    return false;
  }

  /** It did not begin, or nobody wants it any more. */
  forget(operation: number): void {
    this.#thread.closed(operation);
    this.#dispatcher.nudge();
  }

  /** Resolves when all that has become of operations is on disk; rejects when that cannot be. */
  flushed(): Promise<void> {
    return this.#mesh.flushed();
  }

  /** The same, and the operation is over then. */
  async close(operation: number): Promise<void> {
    await this.flushed();
    this.forget(operation);
  }

  /**
   * Goes on with what the process before had begun and not ended. What has no time left has nobody left, and what has
   * nobody left is over, unless other classes are still to come.
   */
  goOn(nowMs: number, run: (operation: UnfinishedOperation) => Promise<unknown>): void {
    const { log } = this.#dispatcher.ports;
    const unfinished = this.#unfinished(nowMs);
    this.#mesh.resumed(unfinished.length);
    for (const operation of unfinished) {
      const { messageId, agents, kind } = operation;
      log.info({ operation: messageId, kind, agents: agents.length }, "operation goes on");
      run(operation).catch((error) =>
        log.warn({ operation: messageId, error: String(error) }, "operation could not go on"),
      );
    }
  }

  #unfinished(nowMs: number): readonly UnfinishedOperation[] {
    const left: UnfinishedOperation[] = [];
    const { operations, states } = this.#mesh.takeUnfinished();
    for (const [operation, { opened, outcomes }] of operations) {
      const { map, ...rest } = this.#decode(opened.value as Uint8Array);
      const agents: number[] = [];
      const ready: number[] = [];
      const end = rest.deadlineMs > nowMs ? map.length * 8 : 0;
      for (let agent = 0; agent < end; agent++) {
        if ((map[agent >>> 3] & (1 << (agent & 7))) === 0) continue;
        const outcome = outcomes.get(agent);
        const isHeld = outcome === HELD && this.#mesh.acts(agent);
        if (outcome === undefined || isHeld) agents.push(agent);
        if (isHeld && states.has(agent)) ready.push(agent);
      }
      if (agents.length > 0 || rest.next !== undefined)
        left.push({ ...rest, agents: Int32Array.from(agents), ready });
      else this.forget(operation);
    }
    return left;
  }

  #decode(bytes: Uint8Array): Encoded {
    this.#codec.adopt(bytes, bytes.length);
    return this.#codec.decodeOwn(bytes.length) as Encoded;
  }

  /** Main's own part of the journal. */
  get #thread(): ThreadJournal {
    return this.#dispatcher.journal as ThreadJournal;
  }
}

import { PayloadTooLargeError } from "../../../api/actor/errors.ts";
import type { CutGather } from "../../../api/mesh/cut.ts";
import { isNamedRow } from "../../../coordination/topology/topology.ts";
import { HELD } from "../../../mailbox/journal-entry.ts";
import { PayloadCodec } from "../../../mailbox/values/payload.ts";
import { wallOffsetMs } from "../../../platform/clock.ts";
import type { Hooks, JournalHooks } from "../../hooks.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { EarlierOutcomes } from "./gather.ts";
import type { OperationPlan } from "./operation-plan.ts";
import { laterClasses } from "./operation-times.ts";
import {
  type OutsideRecord,
  outsideRecordOf,
  restoreClocks,
  withPresentRows,
} from "./outside-record.ts";
import type { DeviceLists } from "./place-devices.ts";
import type { GatherRelay, UnconfirmedEnd } from "./scatter-gather.ts";

const EXPIRED =
  "an operation was cut off by the end of the process, and its window has passed, so it is not resumed; of its unfinished agents, those outside the mesh that had been told T may have acted, and the others do not act";

/** The journal record of an operation: what is needed to resume it after a crash of the process. */
export interface JournaledOperation extends Pick<CutGather, "windowMs" | "next"> {
  /** Number of its first attempt. */
  readonly operation: number;
  readonly messageId: string;
  readonly kind: "scatter-gather" | "cascade";
  readonly plan: Omit<OperationPlan, "at">;
  /** T, ms of the mesh clock; 0 means as soon as possible. */
  readonly arrivalMs: number;
  /** No turn begins after it, ms of the mesh clock. */
  readonly deadlineMs: number;
  /** The target agents. */
  readonly agents: Int32Array;
  /** It began as a wave. */
  readonly wasWave?: true;
  /** The agents that finished in earlier processes, and are not in `agents`. */
  readonly earlier?: EarlierOutcomes;
}

/** An operation that the previous process began and did not finish. */
export interface UnfinishedOperation extends JournaledOperation {
  /** Agents that were READY and whose state was restored, so they only have to act. */
  readonly ready: readonly number[];
  readonly outside?: OutsideRecord;
}

/** What {@link OperationJournal} needs from the mesh's journal. */
export interface OperationRecovery {
  /** Resolves when everything journaled so far is on disk. */
  flushed(): Promise<void>;
  /** Whether the agent has an `act` hook. */
  acts(agent: number): boolean;
  /** Returns the recovered operations by number and the recovered states by agent, once. */
  takeUnfinished(): {
    readonly operations: ReadonlyMap<number, RecoveredOperation>;
    readonly states: ReadonlyMap<number, unknown>;
  };
  /** Records the number of resumed operations. */
  resumed(operations: number): void;
}

interface RecoveredOperation {
  readonly opened: { readonly value?: unknown };
  /** By agent, the last outcome. */
  readonly outcomes: ReadonlyMap<number, number>;
}

/** The stored form, with the agents as a bitmap. Its times are dates, because the next process has another mesh clock. */
type Encoded = Omit<JournaledOperation, "agents"> & {
  readonly map: Uint8Array;
  readonly outside?: OutsideRecord;
};

/**
 * Journals operations with side effects. An operation is recorded before any agent receives it, closed when all its
 * agents' effects are on disk, and resumed if the process died in between.
 */
export class OperationJournal {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;
  readonly #mesh: OperationRecovery;
  readonly #codec = PayloadCodec.forwarding();
  readonly #relay: Pick<GatherRelay, "unconfirmedEndOf">;
  readonly #devices: () => Pick<DeviceLists, "rowsOfDevices"> | undefined;
  /** The ended operations whose outcomes are still in the journal. */
  readonly #retained = new Map<number, UnconfirmedEnd>();

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "journal">,
    mesh: OperationRecovery,
    relay: Pick<GatherRelay, "unconfirmedEndOf">,
    devices: () => Pick<DeviceLists, "rowsOfDevices"> | undefined,
  ) {
    this.#devices = devices;
    this.#relay = relay;
    this.#thread = thread;
    this.#hooks = hooks;
    this.#mesh = mesh;
  }

  /**
   * Records an operation in the current cycle; false if there is no space. Throws if the disk cannot be written or the
   * payload is too large.
   */
  open(operation: JournaledOperation): boolean {
    const { fault } = this.#journal;
    if (fault !== undefined) throw fault;
    // A retry has the number of its first attempt, and must not inherit that attempt's outcomes.
    if (this.#retained.has(operation.operation)) this.#remove(operation.operation);
    const { agents, ...rest } = shifted(operation, wallOffsetMs(this.#thread.ports.clock));
    const map = new Uint8Array(Math.ceil(this.#thread.view.topology.agents / 8));
    for (const agent of agents) map[agent >>> 3] |= 1 << (agent & 7);
    // Store the payload as its agents get it, whichever value mode the next process has.
    const { codec } = this.#thread;
    const payload = codec.decodeOwn(codec.encodeKeyed(rest.plan.payload, "payload"));
    const plan = { ...rest.plan, payload };
    const roomBytes = (): number => this.#thread.plan.maxPayloadBytes - this.#codec.encode(payload);
    const outside = outsideRecordOf(this.#thread.view, agents, roomBytes);
    const length = this.#codec.encode({
      ...rest,
      plan,
      map,
      ...(outside && { outside }),
    } satisfies Encoded);
    if (this.#journal.opened(operation.operation, this.#codec.bytes.subarray(0, length)))
      return true;
    // An oversized payload may never fit, so fail instead of letting the caller retry.
    const { maxPayloadBytes } = this.#thread.plan;
    const bytes = this.#codec.encode(payload);
    if (bytes > maxPayloadBytes) throw new PayloadTooLargeError(bytes, maxPayloadBytes);
    return false;
  }

  /** Closes an operation without a flush: it did not begin, or is no longer needed. */
  forget(operation: number): void {
    // If this node were lost now, a node that has not heard of the end would resume the operation. Only the outcomes
    // keep it from asking this node's agents again. They stay under a record from which a restart resumes nothing.
    const end = this.#relay.unconfirmedEndOf(operation);
    if (end === undefined) {
      this.#remove(operation);
      return;
    }
    this.#journal.opened(operation, recordOfPart(end.messageId));
    this.#thread.nudge();
    this.#retained.set(operation, end);
    void end.confirmed.then(() => {
      if (this.#retained.get(operation) === end) this.#remove(operation);
    });
  }

  #remove(operation: number): void {
    this.#retained.delete(operation);
    this.#journal.closed(operation);
    this.#thread.nudge();
  }

  /** Resolves when all outcomes of operations so far are on disk; rejects if the write fails. */
  flushed(): Promise<void> {
    return this.#mesh.flushed();
  }

  /** Waits for {@link flushed}, then closes the operation. */
  async close(operation: number): Promise<void> {
    await this.flushed();
    this.forget(operation);
  }

  /**
   * Resumes the previous process's unfinished operations. One that has expired or has no agents left is closed, unless
   * further phases remain.
   */
  resumePending(nowMs: number, run: (operation: UnfinishedOperation) => Promise<unknown>): void {
    const { log } = this.#thread.ports;
    const unfinished = this.#unfinished(nowMs);
    this.#mesh.resumed(unfinished.length);
    for (const operation of unfinished) {
      const { messageId, agents, kind } = operation;
      log.info({ operation: messageId, kind, agents: agents.length }, "operation resumed");
      if (operation.outside !== undefined) restoreClocks(this.#thread.view, operation.outside);
      const resumed = operation.outside?.deviceMap
        ? this.#withDevices(operation).then(run)
        : run(operation);
      resumed.catch((error) =>
        log.warn({ operation: messageId, error: String(error) }, "operation could not be resumed"),
      );
    }
  }

  async #withDevices(operation: UnfinishedOperation): Promise<UnfinishedOperation> {
    const { messageId, plan, outside = {} } = operation;
    const rowsOf = async (names: readonly string[]) =>
      (await this.#devices()?.rowsOfDevices(names)) ?? [];
    const { agents, lost } = await withPresentRows(operation.agents, outside, rowsOf);
    if (lost > 0) {
      const text =
        "a resumed operation does not count these devices; those that had been told T still act";
      this.#thread.ports.log.warn({ operation: messageId, devices: lost }, text);
    }
    if (agents.length === 0 && operation.next === undefined) this.forget(operation.operation);
    return { ...operation, agents, plan: { ...plan, isRecovered: true } };
  }

  #unfinished(nowMs: number): readonly UnfinishedOperation[] {
    const left: UnfinishedOperation[] = [];
    const { operations, states } = this.#mesh.takeUnfinished();
    for (const [operation, { opened, outcomes }] of operations) {
      const stored = this.#codec.decodeBytes(opened.value as Uint8Array) as Encoded;
      const { map, ...rest } = shifted(stored, -wallOffsetMs(this.#thread.ports.clock));
      const agents: number[] = [];
      const ready: number[] = [];
      const earlier = { ready: 0, conflict: 0, failed: 0, ...rest.earlier };
      let addressed = 0;
      for (let agent = 0; agent < map.length * 8; agent++) {
        if ((map[agent >>> 3] & (1 << (agent & 7))) === 0) continue;
        addressed++;
        const outcome = outcomes.get(agent);
        const isHeld = outcome === HELD && this.#mesh.acts(agent);
        // Main's behavior of named agents and devices has no `act`, although each of them has one.
        const isHeldByName = outcome === HELD && isNamedRow(this.#thread.view.topology, agent);
        if (outcome === undefined || isHeld || isHeldByName) agents.push(agent);
        else earlier[outcome === -1 ? "conflict" : outcome === 0 ? "failed" : "ready"]++;
        if (isHeld && states.has(agent)) ready.push(agent);
      }
      if (rest.deadlineMs <= nowMs && agents.length > 0) {
        const { messageId, kind } = rest;
        const fields = { operation: messageId, kind, addressed, unfinished: agents.length };
        this.#thread.ports.log.warn(fields, EXPIRED);
        agents.length = ready.length = 0;
      }
      if (agents.length > 0 || rest.next !== undefined)
        left.push({ ...rest, agents: Int32Array.from(agents), ready, earlier });
      else this.forget(operation);
    }
    return left;
  }

  /** Main's own part of the journal. */
  get #journal(): JournalHooks {
    return this.#hooks.journal as JournalHooks;
  }
}

/** The record under which a node journals its agents' outcomes in another node's operation. A restart resumes nothing from it. */
export function recordOfPart(messageId: string): Uint8Array {
  const record = { messageId, arrivalMs: 0, deadlineMs: 0, map: new Uint8Array(0) };
  return PayloadCodec.forwarding().encodeBytes(record);
}

function shifted<T extends Omit<JournaledOperation, "agents">>(operation: T, byMs: number): T {
  const { arrivalMs, deadlineMs, next } = operation;
  return {
    ...operation,
    arrivalMs: arrivalMs === 0 ? 0 : arrivalMs + byMs,
    deadlineMs: deadlineMs + byMs,
    ...(next !== undefined && { next: laterClasses(next, byMs) }),
  };
}

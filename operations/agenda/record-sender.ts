import { MeshError } from "../../base/api/actor/errors.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import type { GatherResult, Operation } from "../../base/api/mesh/operation-api.ts";
import type { Arrival } from "../../base/coordination/planning/arrival-time.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { wallNowMs, wallOffsetMs } from "../../base/platform/clock.ts";
import type { OperationEntry, OperationResult } from "../orchestrator/operation-entry.ts";
import {
  MAX_WINDOW_MS,
  type RecordedStart,
  type ScatterOptions,
} from "../orchestrator/operation-plan.ts";
import type { Orchestrator } from "../orchestrator/orchestrator.ts";
import { RowSelection } from "../orchestrator/selection.ts";
import { type AgendaRecord, type AllCall, windowEndOf } from "./agenda-record.ts";

/** Sends a call of `mesh.all` to the agents that it has selected. */
export type SendAll = (operation: Operation, options: ScatterOptions) => Promise<GatherResult>;

/** Carries out a call of `mesh.all` whose turn has come. `call.options` has its `signal` and `onProgress` again. */
export type RunAll = (call: AllCall, args: readonly unknown[], send: SendAll) => Promise<unknown>;

/**
 * Loads the named agents of these selections, and keeps them loaded until `work` has ended. `work` gets the number of those that could
 * not be loaded.
 */
export type WhileLoaded = <T>(
  selections: readonly string[],
  signal: AbortSignal,
  work: (unloaded: number) => Promise<T>,
) => Promise<T>;

/** What the records of a mesh with named agents need from those. */
export interface NamedRecords {
  readonly runAll: RunAll;
  readonly whileLoaded: WhileLoaded;
}

/** An operation whose turn has come. */
export interface Turn {
  readonly entry: OperationEntry;
  readonly record: AgendaRecord;
  /** T, ms since the epoch. */
  readonly dateMs: number;
  readonly start: Omit<RecordedStart, "at" | "overdueMs">;
  readonly onProgress?: ScatterOptions["onProgress"];
}

/** Turns records into calls of the orchestrator. One whose T has passed is sent at once, for the rest of its window. */
export class RecordSender {
  /** Set in a mesh with named agents. */
  named: NamedRecords | undefined;
  readonly #orchestrator: Orchestrator;
  readonly #clock: Clock;

  constructor(orchestrator: Orchestrator, clock: Clock) {
    this.#orchestrator = orchestrator;
    this.#clock = clock;
  }

  /** Sends an operation for the first time. */
  async send(turn: Turn): Promise<OperationResult> {
    const { record, entry, onProgress } = turn;
    const { all, operation, request } = record;
    if (all === undefined) {
      const [timed, options] = this.#timed(turn, operation, {
        ...record.options,
        ...defined({ onProgress }),
      });
      const { strategy } = request;
      return strategy === undefined
        ? this.#orchestrator.scatterGather(timed, options)
        : this.#orchestrator.cascade(timed, { ...options, strategy });
    }
    if (this.named === undefined)
      throw new MeshError(
        "MESH_NOBODY",
        `all: expected the kind ${all.kind}, but the mesh has no kinds`,
      );
    const options = { ...all.options, signal: entry.controller.signal, ...defined({ onProgress }) };
    const send: SendAll = (...args) =>
      this.#orchestrator.scatterGather(...this.#timed(turn, ...args));
    return this.named.runAll(
      { ...all, options },
      operation.payload as unknown[],
      send,
    ) as Promise<OperationResult>;
  }

  /** Sends an operation whose T has passed to agents that have missed it. */
  sendAgain(entry: OperationEntry, record: AgendaRecord, rows: Int32Array): Promise<GatherResult> {
    const { id, dateMs } = record.request;
    const turn = { entry, record, dateMs, start: { hasGate: false, mayRepeat: entry.isResumed } };
    const options = { select: new RowSelection(id, rows), quorum: 0 };
    return this.#orchestrator.scatterGather(...this.#timed(turn, record.operation, options));
  }

  /** The call's arguments, with T and what is left of its limits. */
  #timed(
    { entry, record, dateMs, start }: Turn,
    { aheadMs, ttlMs, ...operation }: Operation,
    given: ScatterOptions,
  ): [Operation, ScatterOptions] {
    const nowMs = wallNowMs(this.#clock);
    const options = { ...given, entry, signal: entry.controller.signal };
    const leftUntil = (endMs: number): number => Math.max(1, Math.floor(endMs - nowMs));
    // A delay's limits move with it when the wall clock is set.
    const stepMs = dateMs - record.request.dateMs;
    const offsetMs = wallOffsetMs(this.#clock);
    const atMs = dateMs - offsetMs;
    if (dateMs <= nowMs) {
      const timeoutMs = Math.min(MAX_WINDOW_MS, leftUntil(windowEndOf(record) + stepMs));
      return [
        // Without a time to live, each class of a priority-first cascade would have the whole rest of the window.
        { ...operation, hold: operation.hold ?? true, ttlMs: timeoutMs },
        { ...options, timeoutMs, recorded: { ...start, at: { kind: "now" }, overdueMs: atMs } },
      ];
    }
    const leftOf = (limitMs: number | undefined): number | undefined =>
      limitMs && leftUntil(record.calledMs + stepMs + limitMs);
    const isPerClass = record.request.strategy === "priority-first";
    const timeoutMs = isPerClass ? given.timeoutMs : leftOf(given.timeoutMs);
    // Only a date follows the wall clock.
    const isDate = entry.known.arrivalMs === 0;
    const at: Arrival = { kind: "time", atMs, ...(isDate && { wallOffsetMs: offsetMs }) };
    return [
      { ...operation, ...defined({ aheadMs, ttlMs: leftOf(ttlMs) }) },
      { ...options, ...defined({ timeoutMs }), recorded: { ...start, at } },
    ];
  }
}

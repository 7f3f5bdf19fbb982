import type {
  AgentOperations,
  EndedOperation,
  LatestOperation,
  LiveOperation,
} from "../../base/api/services/live-api.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import type { Waiting, WaitingLine } from "../agenda/waiting-line.ts";
import type { Selector } from "../orchestrator/selection.ts";

/** The operations that are only records so far, as `mesh.live` shows them. */
export interface WaitingRecords {
  /** The first of them, in the order of T. */
  first(count: number): LiveOperation[];
  /** By row: the last of them that selects it, among those whose T is not after `dateMs`, ms since the epoch. */
  latestBy(dateMs: number): ReadonlyMap<number, LatestOperation>;
  /** The number of them that select one of these rows, and the first `count` of those. */
  selecting(rows: Int32Array, count: number): AgentOperations;
  /** Calls `listener` for each that has ended without being sent. */
  watch(listener: (ended: Omit<EndedOperation, "endedMs">) => void): void;
  /** Tells the listeners that an operation was cancelled, or has missed its window. */
  ended(waiting: Waiting, error: Error): void;
}

/** `lineOf` is called when they are read. */
export function waitingRecords(lineOf: () => WaitingLine, selector: Selector): WaitingRecords {
  const listeners: Parameters<WaitingRecords["watch"]>[0][] = [];

  function describe(waiting: Waiting): LiveOperation {
    const { request, operation, calledMs } = waiting.record;
    const { selected, call } = waiting.entry.known;
    const strategy =
      request.strategy === "wave" ? "wave" : request.strategy ? "broadcast" : "scatter-gather";
    return {
      id: request.id,
      verb: operation.verb ?? "sync",
      ...(call && { call }),
      strategy,
      createdMs: calledMs,
      arrivalMs: lineOf().dateOf(waiting),
      hold: operation.hold ?? true,
      isWaiting: true,
      sectors: { expected: 0, confirmed: 0 },
      clusters: { expected: 0, reached: 0 },
      agents: {
        selected,
        planned: selected,
        sent: 0,
        ready: 0,
        acted: 0,
        conflict: 0,
        failed: 0,
        skipped: 0,
      },
    };
  }

  /** A selection that is no longer valid has no rows. */
  function rowsOf({ record: { all, options, operation } }: Waiting): Int32Array {
    const select = all === undefined ? options.select : `${all.kind}:*`;
    const needs = operation.requiresCapabilities ?? [];
    return attempt(() => selector.withCapabilities(select, needs)) ?? new Int32Array(0);
  }

  return {
    first: (count) => lineOf().waiting.slice(0, count).map(describe),

    selecting(rows, count) {
      const wanted = new Set(rows);
      // A plan's events mostly have the same selection.
      const verdicts = new Map<string, boolean>();
      const found = lineOf().waiting.filter((waiting) => {
        const { all, request } = waiting.record;
        const selects = (): boolean => rowsOf(waiting).some((row) => wanted.has(row));
        return getOrCreate(verdicts, all?.kind ?? request.selection, selects);
      });
      return { count: found.length, newest: found.slice(0, count).map(describe) };
    },

    watch: (listener) => void listeners.push(listener),

    ended(waiting, error) {
      const { isWaiting: _, agents, ...described } = describe(waiting);
      const operation = { ...described, moments: undefined };
      const missed = { ...agents, planned: 0, skipped: agents.selected };
      const ended = waiting.entry.controller.signal.aborted
        ? ({ ...operation, end: "aborted", agents } as const)
        : ({ ...operation, end: "timeout", agents: missed, failure: error.message } as const);
      for (const listener of listeners) listener(ended);
    },

    latestBy(dateMs) {
      const line = lineOf();
      const latest = new Map<number, LatestOperation>();
      for (const waiting of line.waiting.filter((each) => line.dateOf(each) <= dateMs)) {
        const found = { id: waiting.record.request.id, kind: waiting.entry.asked.kind };
        for (const row of rowsOf(waiting)) latest.set(row, found);
      }
      return latest;
    },
  };
}

/** The runtime's side of `mesh-30k/ai`. */
import type { AiPort, FailedRun, KeptStep } from "../../../base/api/named/ai-port.ts";
import type { KindContext } from "../../../base/api/named/kind-context.ts";
import { countActionError } from "../action-counters.ts";
import type { RunHistory } from "../runs/history.ts";
import { type Run, type RunParts, runOf } from "../runs/run.ts";
import { currentHistory } from "../runs/steps.ts";
import { type Entry, hasChanges } from "../runs/stored/records.ts";
import { RunRows } from "../runs/stored/run-rows.ts";
import { ActionScope } from "../tables/action-scope.ts";
import type { Transaction } from "../transaction.ts";
import type { ThreadLimits } from "./limited-request.ts";

/** The dependencies of {@link aiPort}. */
export interface AiPortParts extends RunParts {
  readonly modelLimits: () => Promise<ThreadLimits>;
}

const lastNumbers = new WeakMap<RunHistory, number>();

/** The port of one action. */
export function aiPort(ctx: KindContext, transaction: Transaction, parts: AiPortParts): AiPort {
  return {
    async request(target, options, send) {
      const { clock, envelope } = ctx;
      const { slots, request } = await parts.modelLimits();
      const call = {
        ...options,
        target,
        clock,
        random: transaction.cell.random,
        priority: envelope.priority,
        later: (delayMs: number, act: () => void) => parts.thread.later(delayMs, act),
        waitsFor(what: string, isQueued: boolean): void {
          if (!transaction.isOver) transaction.cell.waitsFor(what, { isQueued });
        },
      };
      return request(slots, call, send);
    },
    beginLoop() {
      const history = currentHistory(runOf(parts, transaction));
      history.makeStrict();
      const number = (lastNumbers.get(history) ?? 0) + 1;
      lastNumbers.set(history, number);
      return number;
    },
    hasBegun: (stepName) =>
      runOf(parts, transaction).history.entries.some(
        ({ type, name, attempts }) => type === "step" && name === stepName && attempts > 0,
      ),
    // The signal also aborts at a crash or a stop of the mesh, when `runOf` would throw.
    wasInterruptedBetweenSteps: () =>
      isBetweenSteps((transaction.run as Run | undefined)?.history.entries ?? []),
    skipHistory: () => runOf(parts, transaction).history.skip(),
    countFailure(error) {
      const { activation, action } = transaction;
      transaction.whenCommitted(() => countActionError(parts.thread, activation, action, error));
    },
    lastFailedRun: (action) => lastFailedRun(parts, transaction, action),
  };
}

/** Whether the latest cancellation has rejected no operation, and has left no step of an earlier attempt unfinished. */
function isBetweenSteps(entries: readonly Entry[]): boolean {
  const mark = entries.findLast(({ type }) => type === "cancel");
  // Only the entries of a cancellation are final, unlike those of a deadline.
  if (mark?.order === undefined || mark.seen !== mark.order) return false;
  const markOrder = mark.order;
  return entries.every(({ type, position, order = Number.POSITIVE_INFINITY, seen }) => {
    if (order <= markOrder) return true;
    const isRejected = seen === order;
    return !isRejected && !(type === "step" && position < mark.position);
  });
}

async function lastFailedRun(
  parts: RunParts,
  transaction: Transaction,
  action: string,
): Promise<FailedRun | undefined> {
  const [record] = [...(transaction.activation.runs?.byId.values() ?? [])]
    .filter((each) => each.action === action && each.failures > 0)
    .sort((a, b) => b.updatedMs - a.updatedMs);
  if (record === undefined) return undefined;
  const rows = new RunRows(parts, new ActionScope(parts.thread, transaction));
  const { call, entries } = await rows.load(record);
  const run = runOf(parts, transaction);
  const steps = entries
    .filter(({ type, parent }) => type === "step" && parent < 0)
    .map((entry) => ({
      name: entry.name,
      outcome: outcomeOf(run, entry),
      hasLostChanges: hasChanges(entry) && entry.error === undefined,
    }));
  return {
    id: record.id,
    args: call.args,
    error: record.error,
    errorCode: record.errorCode,
    steps,
  };
}

function outcomeOf(run: Run, entry: Entry): KeptStep["outcome"] {
  if (entry.order === undefined && entry.error === undefined) return undefined;
  try {
    return { value: run.outcomes.outcomeOf(entry) };
  } catch (error) {
    return { error };
  }
}

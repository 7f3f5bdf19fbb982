/** What becomes of a run's signals when the run ends. */
import type { Call } from "../../../../base/api/named/call.ts";
import { callOf } from "../../calls/call-header.ts";
import { renewResult } from "../../idempotency/keyed-calls.ts";
import { deadLetterCall } from "../../schedules/scheduled-letters.ts";
import type { Transaction } from "../../transaction.ts";
import type { Entry } from "../stored/records.ts";
import type { LogParts } from "../stored/run-log.ts";

/** The dead letter of a signal that the run `runId` has not received. Its replay can reach only that run. */
export function signalLetter(agent: string, runId: string, name: string, value: unknown): Call {
  return callOf(agent, { signalRun: runId }, name, [value]);
}

/** Makes dead letters of these signals when `last` commits. */
export function deadLetterSignals(
  { thread, codec }: LogParts,
  last: Transaction,
  runId: string,
  signals: readonly Entry[],
): void {
  if (signals.length === 0) return;
  const { name: agent, row } = last.activation;
  last.whenCommitted(() => {
    for (const { name, payload } of signals) {
      const value = codec.decode(new Uint8Array(payload as Uint8Array));
      deadLetterCall(thread, row, signalLetter(agent, runId, name, value));
    }
    const fields = { actor: agent, run: runId, signals: signals.length };
    thread.ports.log.warn(fields, "a run ended without receiving signals, which are dead letters");
  });
}

/** Keeps the keys of a run's signals from now on for as long as a new key, so that no repeat reaches the next run. */
export function renewSignalKeys(
  parts: LogParts,
  last: Transaction,
  signals: readonly Entry[],
): void {
  for (const { name, id, request, startedMs } of signals) {
    const stored = { digest: request as string, result: undefined };
    renewResult(parts, last, [name, id as string], stored, startedMs);
  }
}

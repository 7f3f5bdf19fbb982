import type { Spans } from "../../actors/sending/spans.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { AskOptions } from "../../base/api/actor/context.ts";
import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { Random } from "../../base/api/actor/ports.ts";
import type { Target } from "../../base/api/actor/ref.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { Forecasts } from "./forecasts.ts";
import type { ScoreAnswers } from "./kpi-recorder.ts";
import type { Selector } from "./selection.ts";

/** What a stop says to the callers of an operation that the next start continues. */
export const STOPPED_BUT_STORED =
  "the mesh has stopped; the operation is stored, and continues at the next start unless its window has ended, so a repeat without its id may act twice";

/** What operations and delegations both need of main. */
export interface OperationPorts {
  readonly thread: ThreadContext;
  readonly spans: Spans;
  readonly selector: Selector;
  readonly forecasts: Forecasts;
  readonly random: Random;
  readonly later: Scheduler;
  readonly isRunning: () => boolean;
  /** Reports agents that contradict their peers on a question with one right answer. */
  readonly contradicted: (liars: readonly (readonly [agent: number, answer: string])[]) => void;
  /** Records a finished broadcast, delegation or sample in the KPIs. */
  readonly scoreAnswers: ScoreAnswers;
}

/** Reads the mesh clock, ms. Throws MeshStoppedError unless the mesh is running. */
export function nowOf({ thread, isRunning }: OperationPorts): number {
  if (!isRunning()) throw new MeshStoppedError();
  return thread.refreshClock();
}

/** Asks one agent from the main thread. */
export interface Asker {
  /** Resolves with the answer, or with state 0 at the timeout. Rejects if the message cannot be sent. */
  ask<A>(target: Target<unknown, A>, message: unknown, options?: AskOptions): Promise<Answer<A>>;
}

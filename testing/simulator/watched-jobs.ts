/** Jobs that check death watch: a bookkeeper spawns a child, which reports to another bookkeeper and stops. */

import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorContext, Priority } from "../../base/api/actor/context.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import type { Oracle } from "./oracle.ts";

/** Asks a bookkeeper to spawn a child that reports to `watcher`, or is a report of the child `reporter`. */
export type JobMessage = { readonly watcher: ActorRef } | { readonly reporter: ActorRef };

/** The children that a bookkeeper has heard from. It is part of the snapshot, so a death rolls it back with its turns. */
export interface Jobs {
  readonly watched: ActorRef[];
  /** The latest ones whose `terminated` it has had. */
  readonly ended: ActorRef[];
}

const REMEMBERED = 32;
/** How long a report takes its watcher, ms, so that others wait in its mailbox when a worker dies. */
const REPORT_MS = 8;
const ROUND_MS = 15;
const ROUNDS = 3;
const REPORTS_A_ROUND = 4;

/** Whether a message belongs to a job. */
export function isJobMessage(message: unknown): message is JobMessage {
  return (
    typeof message === "object" &&
    message !== null &&
    ("watcher" in message || "reporter" in message)
  );
}

/** Spawns the child of a job, or watches a child from its first report on. By then it may have ended. */
export function handleJob(
  jobs: Jobs,
  message: JobMessage,
  ctx: ActorContext,
  oracle: Oracle,
): Promise<void> | undefined {
  if ("reporter" in message)
    return ctx.timers.sleep(REPORT_MS).then(() => noteReport(jobs, message.reporter, ctx, oracle));
  ctx.spawn(reporterTo(message.watcher));
  return undefined;
}

function noteReport(jobs: Jobs, reporter: ActorRef, ctx: ActorContext, oracle: Oracle): void {
  if (jobs.ended.includes(reporter))
    oracle.accuse("terminated", `agent ${ctx.self} gets a message of ${reporter} after its end`);
  if (jobs.watched.includes(reporter)) return;
  jobs.watched.push(reporter);
  ctx.watch(reporter);
}

/** Records a `terminated`, which must be for a child that is watched. */
export function noteTerminated(jobs: Jobs, actor: ActorRef, self: number, oracle: Oracle): void {
  const index = jobs.watched.indexOf(actor);
  if (index < 0) {
    oracle.accuse("terminated", `agent ${self} hears of the end of ${actor} without a watch`);
    return;
  }
  jobs.watched.splice(index, 1);
  jobs.ended.push(actor);
  if (jobs.ended.length > REMEMBERED) jobs.ended.shift();
}

/** Reports at random priorities, over enough time that its worker may die meanwhile. */
function reporterTo(watcher: ActorRef): Behavior<{ rounds: number }> {
  return defineAgent<{ rounds: number }, unknown, unknown>({
    init(ctx) {
      ctx.timers.every(ROUND_MS, undefined);
      return { rounds: 0 };
    },
    receive(state, _tick, ctx) {
      for (let i = 0; i < REPORTS_A_ROUND; i++) {
        const priority = Math.floor(ctx.random.next() * 4) as Priority;
        ctx.tell(watcher, { reporter: ctx.self }, { priority });
      }
      if (++state.rounds === ROUNDS) ctx.stop();
    },
  });
}

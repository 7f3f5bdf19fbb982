/** The operations that wait or run, for `operations`, `status` and the prompt. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { OpenOperation } from "../../base/api/mesh/operation-api.ts";
import { wallClock } from "../../base/platform/clock.ts";
import { localDateOf } from "../command/local-time.ts";
import { formatDuration, formatMoment } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";

/** The operations that wait for their T. */
export interface WaitingOperations {
  readonly count: number;
  /** The one with the earliest T. */
  readonly next: Pick<OpenOperation, "id" | "arrivalMs">;
}

/** What a command returns to a prompt instead of a result that is still far off. */
export interface Scheduled {
  readonly scheduled: OpenOperation;
}

/** The member of a status document; none if no operation waits. */
export function waitingOf({ operations }: Mesh): { waitingOperations?: WaitingOperations } {
  const waiting = operations.list().filter(({ state }) => state === "waiting");
  if (waiting.length === 0) return {};
  const [{ id, arrivalMs }] = waiting;
  return { waitingOperations: { count: waiting.length, next: { id, arrivalMs } } };
}

/** `18:00:00.000Z (in 9m 58s)`, or `none` without a T. */
export function describeT(
  { arrivalMs }: Pick<OpenOperation, "arrivalMs">,
  format: (atMs: number) => string = formatMoment,
): string {
  if (arrivalMs == null) return "none";
  const leftMs = arrivalMs - wallClock.nowMs();
  const left = leftMs > 0 ? `in ${formatDuration(leftMs)}` : `${formatDuration(-leftMs)} ago`;
  return `${format(arrivalMs)} (${left})`;
}

/** What the prompt prints when it returns before T. */
export function renderScheduled({ scheduled }: Scheduled, style: Style): string {
  const { id, verb, kind, isStored } = scheduled;
  const restart = isStored ? "" : style.yellow(" It does not survive a restart of the mesh.");
  return [
    `${style.green("scheduled")} ${id}: ${verb} ${kind} at ${describeT(scheduled, localDateOf)}`,
    `It continues if you leave, and its result is shown here.${restart}`,
    `to cancel: operations cancel ${typedId(id)}`,
  ].join("\n");
}

/** An id as an argument that a shell and the prompt read back. */
export function typedId(id: string): string {
  const word = /^[\p{L}\p{N}_./:%@+-]+$/u.test(id) ? id : `'${id.replaceAll("'", `'\\''`)}'`;
  return id.startsWith("-") ? `-- ${word}` : word;
}

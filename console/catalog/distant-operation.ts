/** How long a command waits for its operation: a script until the end, and a person's prompt only if T is near. */
import {
  type ArrivalTime,
  readArrivalTime,
} from "../../base/coordination/planning/arrival-time.ts";
import { wallClock } from "../../base/platform/clock.ts";
import { withinMs } from "../../base/platform/promises.ts";
import type { MeshSession } from "../command/command.ts";
import type { Scheduled } from "../reports/open-operations.ts";

/** A prompt returns if T is further away than this, ms. */
export const DISTANT_MS = 10_000;
/** How often the list is checked for an operation that has yet to be admitted, ms. */
const LOOK_MS = 50;

/** The time until `at`, ms; 0 if the mesh chooses T. */
export function delayOf(at: ArrivalTime = "now"): number {
  const nowMs = wallClock.nowMs();
  const arrival = readArrivalTime(at, nowMs);
  return arrival.kind === "time" ? arrival.atMs - nowMs : 0;
}

/**
 * Runs the operation `id`, which the end of the caller's wait cancels. If its T is distant and the caller takes a later
 * result, returns once the mesh lists it. Only `operations cancel` ends it then.
 */
export async function runOrSchedule<Data extends object>(
  { mesh, signal, onLater }: MeshSession,
  id: string | undefined,
  run: (signal: AbortSignal) => Promise<Data>,
): Promise<Data | Scheduled> {
  signal.throwIfAborted();
  const controller = new AbortController();
  const cancel = (): void => {
    // A stop closes the consoles too, and must leave a stored operation to the next start.
    if (mesh.status("node").state !== "stopping") controller.abort(signal.reason);
  };
  signal.addEventListener("abort", cancel);
  try {
    const result = run(controller.signal);
    while (onLater !== undefined && id !== undefined) {
      const isOpen = (await withinMs(result, LOOK_MS)) === undefined;
      if (!isOpen || signal.aborted) break;
      const scheduled = mesh.operations.list().find((operation) => operation.id === id);
      if (scheduled === undefined) continue;
      if (delayOf(scheduled.arrivalMs) <= DISTANT_MS) break;
      onLater({ title: id, data: result });
      return { scheduled };
    }
    return await result;
  } finally {
    signal.removeEventListener("abort", cancel);
  }
}

import { MeshError } from "../../../base/api/actor/errors.ts";
import type { DelegationResult } from "../../../base/api/mesh/operation-api.ts";
import { Deferred } from "../../../base/platform/promises.ts";
import { withRequestKey } from "../calls/request-keys.ts";
import type { MainParts } from "../main.ts";
import type { TaskCall } from "./group-calls.ts";

/** How long an agent is kept free while a run stores its assignment, ms. The run's worker may have died. */
const STORE_MS = 30_000;

/** What a run hears next of its task: an assignment that it has to store, or the result. */
export type TaskStep = { readonly assignedTo: string } | { readonly result: DelegationResult };

interface OpenTask {
  readonly abort: AbortController;
  step: Deferred<TaskStep>;
  /** Lets the attempt that waits for the run be sent. */
  stored: Deferred<void>;
}

/**
 * Carries out the `ctx.delegate` of a run, and has the run store each assignment before the task is sent. The run's first
 * request has the task, and each later one says that the latest assignment is stored, or that it could not be.
 *
 * If no suitable agent is active, as after a restart, a run's `ctx.delegate` loads up to 32 stored agents of the
 * kind. If none is up, the task waits for one until its timeout. Outside a run it rejects instead, unless it is for
 * services.
 */
export function assignedTasks({
  main,
  later,
}: MainParts): (call: TaskCall) => Promise<TaskStep | undefined> {
  const open = new Map<string, OpenTask>();

  function begin(id: string, call: TaskCall): OpenTask {
    const task: OpenTask = {
      abort: new AbortController(),
      step: new Deferred(),
      stored: new Deferred(),
    };
    const beforeSend = async (assignedTo: string): Promise<void> => {
      task.stored = new Deferred();
      const cancelTimer = later(STORE_MS, () => task.abort.abort(notStored()));
      task.step.resolve({ assignedTo });
      await task.stored.promise;
      cancelTimer();
    };
    const { requestKey } = call;
    const keyed = requestKey && {
      messageForService: (agent: string, message: unknown) =>
        withRequestKey(agent, requestKey, message),
    };
    open.set(id, task);
    void main.ingress
      .delegate(call.task, { ...call.options, ...keyed, signal: task.abort.signal, beforeSend })
      .then(
        (result) => task.step.resolve({ result }),
        (error) => task.step.reject(error),
      )
      .finally(() => {
        open.delete(id);
        task.stored.resolve();
      });
    return task;
  }

  return async (call) => {
    const { id, says } = call.run as NonNullable<TaskCall["run"]>;
    const task = says === "begin" ? begin(id, call) : open.get(id);
    if (says === "not stored") return void task?.abort.abort(notStored());
    if (task === undefined) throw notStored();
    if (says === "stored") {
      task.step = new Deferred();
      task.stored.resolve();
    }
    const { signal } = call.options;
    if (signal?.aborted) task.abort.abort(signal.reason);
    signal?.addEventListener("abort", () => task.abort.abort(signal.reason), { once: true });
    return task.step.promise;
  };
}

function notStored(): MeshError {
  const text = "the run did not store its task's assignment in time, so the task was not sent";
  return new MeshError("MESH_TIMEOUT", text);
}

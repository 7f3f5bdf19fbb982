/**
 * Runs an `all` without a T as ordinary calls, a limited number at a time, so that the agents need not all be
 * in memory at once.
 */

import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import type { AllOptions, AllOutcome } from "../../../base/api/named/all.ts";
import { callOf, fieldsOf, NOT_FOUND } from "../calls/call-header.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { outlineIn } from "../calls/stubs.ts";
import { isErrorAbout } from "../error-subjects.ts";
import type { MainParts } from "../main.ts";
import { FORBIDDEN } from "../users.ts";
import { failedOutcome, type Outcomes, TRANSIT } from "./all-result.ts";
import { type GroupCall, groupHeader } from "./group-calls.ts";
import { wholeResultOf } from "./large-group-values.ts";

const OPEN_CALLS = 512;

/**
 * Calls the agents with these keys, unless they have been destroyed, and adds each one's outcome to `outcomes`. The
 * call's `timeoutMs` counts from `startedMs`, ms of the mesh clock. Rejects with the reason of the call's signal.
 */
export async function callMatches(
  parts: MainParts,
  call: GroupCall,
  keys: ReadonlySet<string>,
  outcomes: Outcomes,
  startedMs: number,
): Promise<void> {
  const { kind, action, args, caller } = call;
  const { priority = 1, signal, timeoutMs: totalMs } = call.options as AllOptions;
  const { main } = parts;
  const { view, ports } = main.thread;
  const outline = outlineIn(parts.kinds(), kind).actions[action];
  const interrupts = (outline?.interrupts ?? outline?.signal) === true;
  const header = { ...fieldsOf(groupHeader(call)), mustExist: true };
  const outcomeOf = async (name: string): Promise<AllOutcome<unknown> | undefined> => {
    const timeoutMs =
      totalMs === undefined ? CALL_TIMEOUT_MS : startedMs + totalMs - ports.clock.nowMs();
    if (timeoutMs < 1) return TRANSIT;
    try {
      const options = { priority, timeoutMs, ...(signal && { signal }) };
      const target = coordinatorOfName(view.topology, name);
      const message = callOf(name, header, action, args);
      const asked = main.ingress.ask(target, message, options);
      if (interrupts) main.dispatcher.outbox.expedite(target, message, priority);
      const answer = (await asked) as Answer;
      return answer.state === 0
        ? TRANSIT
        : { status: "ready", value: await wholeResultOf(parts, answer, [name, action]) };
    } catch (thrown) {
      signal?.throwIfAborted();
      // This call itself timed out, so report TRANSIT. A timeout of a call that the action made is a failure instead.
      if (thrown instanceof MeshError && thrown.code === "MESH_TIMEOUT") return TRANSIT;
      const isAbsent = isErrorAbout(thrown, NOT_FOUND, { agent: name });
      const isRefused = isErrorAbout(thrown, FORBIDDEN, { agent: name, action });
      return isAbsent || isRefused ? undefined : failedOutcome(thrown);
    }
  };
  const rest = keys.values();
  const work = async (): Promise<void> => {
    for (const key of rest) {
      const outcome = `${kind}:${key}` === caller ? undefined : await outcomeOf(`${kind}:${key}`);
      if (outcome !== undefined) outcomes.set(key, outcome);
    }
  };
  await Promise.all(Array.from({ length: Math.min(OPEN_CALLS, keys.size) }, work));
}

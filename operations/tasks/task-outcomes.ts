/** Tells from an agent's answer or error how its attempt has ended. */

import { POISON_REASON } from "../../actors/sending/dead-letter-code.ts";
import type { FailedTask } from "../../base/api/actor/delegation.ts";
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { isRefusal } from "../../base/api/actor/refusal.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import { type ErrorReply, errorIn } from "../../base/api/named/call.ts";
import { ConflictError } from "../../base/api/named/conflict-error.ts";
import { notBegunIn } from "../../base/api/operation/not-begun.ts";
import type { Outcome, OutcomeKind } from "./task.ts";

/** Characters that are kept of the reason for handing a task back. */
const MAX_REASON = 200;
/** Codes with which a named row says that it no longer has the agent that the task was meant for. */
const GONE: readonly unknown[] = ["MESH_UNLOADED", "MESH_DESTROYED", "MESH_WRONG_AGENT"];
/** Codes of a task that cannot be sent to any agent. */
const UNSENDABLE: readonly unknown[] = [
  "MESH_INVALID_OPTION",
  "MESH_PAYLOAD_TOO_LARGE",
  "MESH_UNSUPPORTED_VALUE",
];
const OVER: readonly unknown[] = ["MESH_TIMEOUT", "MESH_DEADLINE", "MESH_STOPPED"];

/** The outcome of an answer that came after `waitedMs`. `isCall`: the task called an action, whose error is in a value. */
export function outcomeOfAnswer(answer: Answer, isCall: boolean, waitedMs: number): Outcome {
  if (answer.state === 0) return { kind: "abandoned", answer };
  if (answer.state === -1)
    return { kind: answer.conflict.type === "CAPABILITY_MISMATCH" ? "unable" : "answered", answer };
  if (!isCall || typeof Object(answer.value).error !== "string")
    return { kind: "finished", answer };
  const value = answer.value as ErrorReply;
  const error = errorIn(value);
  if (error.code === "MESH_DEADLINE") return { kind: "abandoned", answer: { state: 0, waitedMs } };
  const conflict = ConflictError.detailOf(error) ?? { type: "TASK_FAILED", about: error.message };
  const failed: FailedTask = { state: -1, conflict, value };
  if (conflict.type === "CAPABILITY_MISMATCH") return { kind: "unable", answer: failed };
  return { kind: isRefusal(error) ? "answered" : "failed", answer: failed };
}

/** Whether an answer is the error with which a lost node's messages end. It has this form even if the task is no call. */
export function isUncertain(answer: Answer): boolean {
  return answer.state === 1 && Object(answer.value).isNodeLost === true;
}

/** The outcome of an ask that has rejected. `isNamed`: the agent is a named agent, a device or a service. */
export function outcomeOfError(error: unknown, isNamed: boolean): Outcome {
  const handedBack = notBegunIn(error);
  if (handedBack !== undefined) {
    const reason = thrownMessage(error, MAX_REASON);
    return { kind: "notBegun", retryAfterMs: handedBack.retryAfterMs, reason };
  }
  return { kind: kindOfError(error, isNamed), error };
}

function kindOfError(error: unknown, isNamed: boolean): OutcomeKind {
  const { code, message } = Object(error);
  if (isRefusal(error)) {
    // An adapter's agent passes on its server's 4xx as a refusal, but another server may accept the task.
    if (!isNamed) return code === "MESH_REMOTE_REFUSED" ? "crashed" : "answered";
    // A device's error comes as a refusal if the task is not a call.
    return GONE.includes(code) ? "unable" : "failed";
  }
  if (UNSENDABLE.includes(code)) return "answered";
  if (OVER.includes(code)) return "abandoned";
  // A task that has killed one worker would kill the next.
  if (code === "MESH_UNDELIVERABLE") return message.endsWith(POISON_REASON) ? "answered" : "unable";
  return code === "MESH_AGENT_FAILED" && !isNamed ? "crashed" : "failed";
}

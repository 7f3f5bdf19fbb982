import { createHash } from "node:crypto";
import { writeValue } from "../../../coordination/conflicts/written-value.ts";
import type { Case, Finding } from "./conflict-resolver.ts";

/** The id that the runtime gives an operation whose payload is unreadable. */
const OPERATION = /^operation (\d+)$/;

/**
 * HOLD_AND_REREQUEST: routes traffic around the source at once, and requests the payload again through its `resend`
 * hook. If the hash is the promised one and the agent accepts the payload, the conflict is resolved and the source
 * released. Otherwise the source stays held for human review. An operation's payload comes from the orchestrator, so
 * the corrupt copy is abandoned and the orchestrator is asked for a new one.
 *
 * Each conflict holds its source separately, also across a restart. `route allow` does not release such a hold, and
 * resolving a conflict does not release an operator's `route avoid`. A payload from outside the mesh goes to a person.
 */
export async function strategyHold(at: Case): Promise<Finding> {
  const { record, steps, ports, source } = at;
  const number = OPERATION.exec(record.operationId ?? "")?.[1];
  if (number !== undefined) return holdOperation(at, Number(number));
  const [hold, rerequest, compare, letGo] = record.strategy.steps;
  if (record.source === undefined || source < 0) {
    const from = record.via === "operation" ? "the mesh's own memory" : "outside the mesh";
    steps.push({ step: hold ?? "Route traffic around the source", found: `it came from ${from}` });
    const outcome = `the payload came from ${from}: it cannot be requested again`;
    return { state: "review", outcome, steps };
  }
  ports.holds.hold(record.source, record.conflictId);
  steps.push({
    step: hold ?? "Route traffic around the source",
    found: `${record.source} is avoided`,
  });
  const again = await at.look(source, { hook: "resend", messageId: record.messageId });
  const step = rerequest ?? "Request the payload again";
  if (again?.found === undefined) {
    steps.push({ step, found: `${record.source} did not resend it` });
    const outcome = `${record.source} stays routed around: it cannot resend the payload`;
    return { state: "review", outcome, steps };
  }
  steps.push({ step, found: "received" });
  const hash = hashOf(again.found);
  const matches = hash === String(record.expected).toLowerCase();
  steps.push({
    step: compare ?? "Compare its hash with the expected hash",
    found: `${hash} ${matches ? "matches" : "does not match"} the expected hash`,
  });
  if (!matches) {
    const outcome = `${record.source} stays routed around: the resent payload does not match the expected hash either`;
    return { state: "review", outcome, steps };
  }
  const status = await ports.tell(record.agent, again.found, at.priority);
  const last = letGo ?? "Release the source if the hashes match";
  if (status !== "accepted") {
    steps.push({ step: last, found: `${record.agent} did not get it: ${status}` });
    const outcome = `the payload was resent, but could not be delivered to ${record.agent}: ${status}`;
    return { state: "review", outcome, steps };
  }
  steps.push({ step: last, found: `${record.agent} has it; ${record.source} is released` });
  return { state: "resolved", outcome: "the payload was resent with the expected hash", steps };
}

async function holdOperation(at: Case, operation: number): Promise<Finding> {
  const { record, steps, ports, agent } = at;
  const [hold, rerequest, compare, letGo] = record.strategy.steps;
  steps.push({
    step: hold ?? "Route traffic around the source",
    found: "the copy in the mesh's memory is withheld from other agents",
  });
  const review = (found: string, outcome: string): Finding => {
    steps.push({ step: rerequest ?? "Request the payload again", found });
    return { state: "review", outcome, steps };
  };
  const resend = await ports.resend(operation, agent, String(record.expected));
  switch (resend.kind) {
    case "over":
      return review(
        "the operation's deadline has passed",
        "the payload arrived corrupted, too late to be resent",
      );
    case "forgotten":
      return review(
        "the orchestrator no longer has it",
        "the payload arrived corrupted and cannot be resent",
      );
    case "damaged-again":
      return review(
        "it was already resent once",
        "the payload arrived corrupted twice: the mesh's memory may be faulty",
      );
    case "changed":
      return review(
        `its hash is now ${resend.hash}`,
        "the caller modified the payload after starting the operation",
      );
    case "sent":
      break;
    default:
      return resend satisfies never;
  }
  const { state, agents } = resend;
  const became = ["CONFLICT", "TRANSIT", "READY"][state + 1];
  steps.push({
    step: rerequest ?? "Request the payload again",
    found: `resent to ${agents} agents`,
  });
  steps.push({
    step: compare ?? "Compare its hash with the expected hash",
    found: "the hashes match",
  });
  steps.push({
    step: letGo ?? "Release the source if the hashes match",
    found: `${record.agent}: ${became}`,
  });
  if (state === 0)
    return { state: "review", outcome: `${record.agent} did not answer by the deadline`, steps };
  return {
    state: "resolved",
    outcome: `the payload was resent with the expected hash: ${became}`,
    steps,
  };
}

/** SHA-256 of a string or bytes directly, or of any other value's serialized form. */
function hashOf(payload: unknown): string {
  const hash = createHash("sha256");
  if (typeof payload === "string") hash.update(payload);
  else if (ArrayBuffer.isView(payload))
    hash.update(new Uint8Array(payload.buffer, payload.byteOffset, payload.byteLength));
  else hash.update(writeValue(payload));
  return hash.digest("hex");
}

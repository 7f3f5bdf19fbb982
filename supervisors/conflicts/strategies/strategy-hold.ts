import { createHash } from "node:crypto";
import { writeValue } from "../../../base/coordination/conflicts/written-value.ts";
import { type Case, review, type Verdict } from "./conflict-resolver.ts";

/** The id that the runtime gives an operation whose payload is unreadable. */
const OPERATION = /^operation (\d+)$/;

/** Why an operation's payload was not resent: what the step found, and the end of the outcome. */
const UNSENT = {
  over: ["the operation's deadline has passed", ", too late to be resent"],
  forgotten: ["the orchestrator no longer has it", " and cannot be resent"],
  "damaged-again": ["it was already resent once", " twice: the mesh's memory may be faulty"],
} as const;

/**
 * HOLD_AND_REREQUEST: routes traffic around the source at once, and requests the payload again through its `resend`
 * hook. If the hash is the promised one and the agent accepts the payload, the conflict is resolved and the source
 * released. Otherwise the source stays held for human review. An operation's payload comes from the orchestrator, so
 * the corrupt copy is abandoned and the orchestrator is asked for a new one.
 *
 * Each conflict holds its source separately, also across a restart. `route allow` does not release such a hold, and
 * resolving a conflict does not release an operator's `route avoid`. A payload from outside the mesh goes to a person.
 */
export async function strategyHold(at: Case): Promise<Verdict> {
  const { record, step, ports, source } = at;
  const number = OPERATION.exec(record.operationId ?? "")?.[1];
  if (number !== undefined) return holdOperation(at, Number(number));
  if (record.source === undefined || source < 0) {
    const from = record.via === "operation" ? "the mesh's own memory" : "outside the mesh";
    step(0, `it came from ${from}`);
    return review(`the payload came from ${from}: it cannot be requested again`);
  }
  ports.holds.hold(record.source, record.conflictId);
  step(0, `${record.source} is avoided`);
  const again = await at.look(source, { hook: "resend", messageId: record.messageId });
  const stays = `${record.source} stays routed around`;
  step(1, again?.found === undefined ? `${record.source} did not resend it` : "received");
  if (again?.found === undefined) return review(`${stays}: it cannot resend the payload`);
  const hash = hashOf(again.found);
  const matches = hash === String(record.expected).toLowerCase();
  step(2, `${hash} ${matches ? "matches" : "does not match"} the expected hash`);
  if (!matches)
    return review(`${stays}: the resent payload does not match the expected hash either`);
  const status = await ports.tell(record.agent, again.found, at.priority);
  if (status !== "accepted") {
    step(3, `${record.agent} did not get it: ${status}`);
    return review(
      `the payload was resent, but could not be delivered to ${record.agent}: ${status}`,
    );
  }
  step(3, `${record.agent} has it; ${record.source} is released`);
  return { state: "resolved", outcome: "the payload was resent with the expected hash" };
}

async function holdOperation(at: Case, operation: number): Promise<Verdict> {
  const { record, step, ports, agent } = at;
  step(0, "the copy in the mesh's memory is withheld from other agents");
  const resend = await ports.resend(operation, agent, String(record.expected));
  if (resend.kind === "changed") {
    step(1, `its hash is now ${resend.hash}`);
    return review("the caller modified the payload after starting the operation");
  }
  if (resend.kind !== "sent") {
    const [found, outcome] = UNSENT[resend.kind];
    step(1, found);
    return review(`the payload arrived corrupted${outcome}`);
  }
  const became = ["CONFLICT", "TRANSIT", "READY"][resend.state + 1];
  step(1, `resent to ${resend.agents} agents`);
  step(2, "the hashes match");
  step(3, `${record.agent}: ${became}`);
  if (resend.state === 0) return review(`${record.agent} did not answer by the deadline`);
  return { state: "resolved", outcome: `the payload was resent with the expected hash: ${became}` };
}

/** SHA-256 of a string or bytes directly, or of any other value's serialized form. */
function hashOf(payload: unknown): string {
  const isRaw = typeof payload === "string" || ArrayBuffer.isView(payload);
  const data = isRaw ? (payload as string | NodeJS.ArrayBufferView) : writeValue(payload);
  return createHash("sha256").update(data).digest("hex");
}

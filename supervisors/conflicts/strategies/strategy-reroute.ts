import { isRecord } from "../../../base/coordination/primitives/values.ts";
import { bitsOf, hasCapability } from "../../../base/coordination/registry/capability.ts";
import { type Case, review, type Verdict } from "./conflict-resolver.ts";

/** Timeout for a worker to remove a capability from its agent, ms. */
const REPAIR_MS = 2000;
/** Timeout of the task at the replacement agent, ms. */
const TASK_MS = 60_000;

/**
 * REROUTE: an agent got a message that it lacks the capability for. The capability is removed from its registry row
 * until it restarts, and the message goes to a capable agent. Only a `tell` is forwarded: an ask or operation has
 * already reported the conflict to its caller, which may have retried elsewhere.
 */
export async function strategyReroute(conflict: Case): Promise<Verdict> {
  const { record, step, steps, ports } = conflict;
  const { expected } = record;
  const capabilityNames = [expected]
    .flat()
    .filter(
      (name): name is string => typeof name === "string" && ports.capabilities.bitOf(name) >= 0,
    );
  // The sender lacked a token, rather than the agent a capability.
  if (isRecord(expected) && "token" in expected) {
    steps.push({ step: "Reject the sender's request", found: "it had no token for the request" });
    return { state: "resolved", outcome: "refused, and not rerouted" };
  }
  if (capabilityNames.length === 0)
    return review("the conflict does not name a capability of this mesh as what was expected");
  step(0, await removeCapabilities(conflict, capabilityNames));
  if (record.via !== "tell") {
    step(1, `the sender of the ${record.via} was notified of the conflict`);
    return { state: "resolved", outcome: `${record.agent} no longer has it` };
  }
  const held = await conflict.held();
  if (held === undefined) {
    step(1, "the message is no longer quarantined");
    return review("the task itself is gone");
  }
  const { agent, answer } = await ports.delegate(held.value, {
    requiresCapabilities: capabilityNames,
    timeoutMs: TASK_MS,
  });
  step(1, `${agent} answered ${["CONFLICT", "TRANSIT", "READY"][answer.state + 1]}`);
  if (answer.state !== 1) return review(`${agent} did not do it either`);
  return { state: "resolved", outcome: `done by ${agent} instead`, value: answer.value };
}

async function removeCapabilities(
  { record, ports, agent }: Case,
  names: readonly string[],
): Promise<string> {
  const { view, capabilities } = ports;
  const wrong = names.filter(
    (name) => agent >= 0 && hasCapability(view.registry, agent, capabilities.bitOf(name)),
  );
  if (wrong.length === 0) return `the registry does not say that ${record.agent} has it`;
  const [low, high] = bitsOf(capabilities, wrong);
  await ports.request(agent, { verb: "disable", low, high }, REPAIR_MS);
  return `${record.agent} no longer has ${wrong.join(", ")}`;
}

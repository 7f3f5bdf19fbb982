import { hasCapability } from "../../../coordination/registry/capability.ts";
import type { Case, Finding } from "./conflict-resolver.ts";

/** Timeout for a shard to remove a capability from its agent, ms. */
const REPAIR_MS = 2000;
/** Timeout of the task at the replacement agent, ms. */
const TASK_MS = 60_000;

/**
 * REROUTE: an agent got a message that it lacks the capability for. The capability is removed from its registry row
 * until it restarts, and the message goes to a capable agent. Only a `tell` is forwarded: an ask or operation has
 * already reported the conflict to its caller, which may have retried elsewhere.
 */
export async function strategyReroute(conflict: Case): Promise<Finding> {
  const { record, steps, ports } = conflict;
  const [repair, give] = record.strategy.steps;
  const capabilityNames = namesOf(record.expected).filter(
    (name) => ports.capabilities.bitOf(name) >= 0,
  );
  if (isAboutToken(record.expected)) {
    steps.push({ step: "Reject the sender's request", found: "it had no token for the request" });
    return { state: "resolved", outcome: "refused, and not rerouted", steps };
  }
  if (capabilityNames.length === 0) {
    const outcome = "the conflict does not name a capability of this mesh as what was expected";
    return { state: "review", outcome, steps };
  }
  steps.push({
    step: repair ?? "Remove the capability from the agent that lacks it",
    found: await removeCapabilities(conflict, capabilityNames),
  });
  const step = give ?? "Give the task to an agent that has it";
  if (record.via !== "tell") {
    steps.push({ step, found: `the sender of the ${record.via} was notified of the conflict` });
    return { state: "resolved", outcome: `${record.agent} no longer has it`, steps };
  }
  const held = await conflict.held();
  if (held === undefined) {
    steps.push({ step, found: "the message is no longer quarantined" });
    return { state: "review", outcome: "the task itself is gone", steps };
  }
  const { agent, answer } = await ports.delegate(held.value, {
    requiresCapabilities: capabilityNames,
    timeoutMs: TASK_MS,
  });
  steps.push({
    step,
    found: `${agent} answered ${["CONFLICT", "TRANSIT", "READY"][answer.state + 1]}`,
  });
  if (answer.state !== 1)
    return { state: "review", outcome: `${agent} did not do it either`, steps };
  return { state: "resolved", outcome: `done by ${agent} instead`, value: answer.value, steps };
}

async function removeCapabilities(
  { record, ports, agent }: Case,
  names: readonly string[],
): Promise<string> {
  const { view, capabilities } = ports;
  const wrong = names
    .map((name) => ({ name, bit: capabilities.bitOf(name) }))
    .filter(({ bit }) => agent >= 0 && hasCapability(view.registry, agent, bit));
  if (wrong.length === 0) return `the registry does not say that ${record.agent} has it`;
  let low = 0;
  let high = 0;
  for (const { bit } of wrong) {
    if (bit < 32) low |= 1 << bit;
    else high |= 1 << (bit - 32);
  }
  await ports.request(agent, { verb: "disable", low, high }, REPAIR_MS);
  return `${record.agent} no longer has ${wrong.map(({ name }) => name).join(", ")}`;
}

/** Whether the sender lacked a token, rather than the agent a capability. */
function isAboutToken(expected: unknown): boolean {
  return typeof expected === "object" && expected !== null && "token" in expected;
}

function namesOf(expected: unknown): readonly string[] {
  if (typeof expected === "string") return [expected];
  return Array.isArray(expected)
    ? expected.filter((name): name is string => typeof name === "string")
    : [];
}

/** The classes of failure that the mesh detects and recovers from. */

import type { FailureClass, FailureClassEntry } from "../base/api/services/failure-api.ts";

export const FAILURE_CLASSES: readonly FailureClassEntry[] = Object.freeze([
  {
    class: "TRANSIENT_NETWORK",
    description: "Temporary network partition or packet loss",
    detection:
      "a probe that fails, or is unanswered at the next heartbeat; an ask unanswered at its deadline",
    recovery: "probed again with exponential back-off and jitter",
    escalation: "3 in a row without a sign of life in between",
    escalateAt: 3,
  },
  {
    class: "AGENT_CRASH",
    description: "Agent process died unexpectedly",
    detection: "its handler or init threw, its worker died, or 30 s without a heartbeat",
    recovery: "its supervisor starts a replacement; pending messages are redelivered from custody",
    escalation: "the replacement fails too, within 60 s",
    escalateAt: 2,
  },
  {
    class: "IMPEDANCE_SPIKE",
    description: "Agent suddenly much slower than baseline",
    detection: "impedance score above twice its average",
    recovery: "routed around; readmitted when it has recovered, or on trial after 30 s",
    escalation: "3 agents of a cluster at once",
    escalateAt: 3,
  },
  {
    class: "CONTEXT_CORRUPTION",
    description: "Agent's loaded context doesn't match hash",
    detection:
      "the hash of its context differs from that of the first load, at a heartbeat or a start",
    recovery: "reloaded from init; quarantined when that does not match either",
    escalation: "at once: data integrity",
    escalateAt: 1,
  },
  {
    class: "BYZANTINE_BEHAVIOR",
    description: "Agent producing incorrect outputs (bug or attack)",
    detection: "its answer contradicts at least 3 peers, two thirds of all, on the same question",
    recovery: "quarantined, with its answer recorded in the incident",
    escalation: "at once: potential security issue",
    escalateAt: 1,
  },
  {
    class: "CASCADE_FAILURE",
    description: "Failure spreading through mesh",
    detection: "failures at least double in three consecutive windows of 5 s",
    recovery: "the sector with most of them is isolated by its breaker, if most of it is failing",
    escalation: "at once: orchestrator intervention",
    escalateAt: 1,
  },
]);

/** Looks up a failure class by name. */
export function failureClass(name: FailureClass): FailureClassEntry {
  return FAILURE_CLASSES.find((entry) => entry.class === name) as FailureClassEntry;
}

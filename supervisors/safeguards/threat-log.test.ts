import { expect, test } from "vitest";
import type { Threat } from "../../base/api/services/threat-api.ts";
import { ThreatLog } from "./threat-log.ts";

test("the threat that holds the mesh stays in the log, however many rogue agents are found", () => {
  const ignore = (): void => {};
  const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const threatLog = new ThreatLog({
    log,
    nowMs: () => 0,
    dateMs: () => 0,
    onIncident: ignore,
    onThreat: ignore,
  });
  const held = threatLog.enter({
    kind: "orchestrator_compromise",
    subject: "ada",
    evidence: "rate",
  });
  for (let agent = 0; agent < 300; agent++)
    threatLog.enter({ kind: "rogue_agent", subject: `agent-${agent}`, evidence: "contradicts" });
  expect(threatLog.list()).toHaveLength(256);
  expect(threatLog.open("orchestrator_compromise", held.threat.subject)?.id).toBe(held.threat.id);
  // The oldest rogue agents were evicted, and the newest remain.
  expect(threatLog.open("rogue_agent", "agent-44")).toBeUndefined();
  expect(threatLog.open("rogue_agent", "agent-45")).toBeDefined();
  // Closed threats are evicted before open ones.
  threatLog.close(threatLog.open("rogue_agent", "agent-299") as Threat, { state: "over" });
  threatLog.enter({ kind: "rogue_agent", subject: "one more", evidence: "contradicts" });
  expect(threatLog.open("rogue_agent", "agent-45")).toBeDefined();
  expect(threatLog.list()).toHaveLength(256);
});

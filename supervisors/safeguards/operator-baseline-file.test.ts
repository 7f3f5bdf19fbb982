import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import type { Operator } from "../../base/api/services/trust-types.ts";
import { OperatorBaselineFile } from "./operator-baseline-file.ts";
import { OperatorGuard } from "./operator-guard.ts";
import { ThreatLog } from "./threat-log.ts";

const dataDir = mkdtempSync(join(tmpdir(), "mesh-usual-"));
afterAll(() => rmSync(dataDir, { recursive: true }));
const ADA: Operator = { name: "ada", origin: "http 10.0.0.7", local: false };
const DAY_MS = 86_400_000;

/** The guard of a newly started process. */
function begin(at: { nowMs: number }): OperatorGuard {
  const ignore = (): void => {};
  const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const nowMs = (): number => at.nowMs;
  return new OperatorGuard({
    threatLog: new ThreatLog({ log, nowMs, dateMs: nowMs, onIncident: ignore, onThreat: ignore }),
    later: () => ignore,
    nowMs,
    dateMs: nowMs,
    freeze: async () => {},
    isPaused: () => false,
    isRunning: () => true,
    usual: new OperatorBaselineFile(dataDir),
  });
}

function operate(
  guard: OperatorGuard,
  at: { nowMs: number },
  times: number,
  apartMs: number,
): void {
  const act = {
    who: ADA,
    kind: "operate",
    command: "restart",
    target: "sector-1",
    share: 0,
  } as const;
  for (let nth = 0; nth < times; nth++) {
    at.nowMs += apartMs;
    guard.act(act);
  }
}

test("an operator's baseline survives a restart, and a corrupt file counts as no baseline", () => {
  const at = { nowMs: 100 * DAY_MS };
  const first = begin(at);
  operate(first, at, 600, 4_000);
  first.saveBaseline(true);
  at.nowMs = 102 * DAY_MS;
  expect(() => operate(begin(at), at, 100, 10)).not.toThrow();
  const path = join(dataDir, "operators", "usual.json");
  const kept = readFileSync(path);
  writeFileSync(path, kept.subarray(0, 40));
  expect(() => operate(begin(at), at, 100, 10)).toThrow(/ada is suspended/);
});

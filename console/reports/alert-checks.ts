/** The lines of `health` that alert. They run every 30 s, so none of them lists agents. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AlertCheck, AlertFinding } from "../../base/api/services/alert-api.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { backupLine } from "./backup-health.ts";
import { failedRunLines } from "./failed-runs.ts";
import type { HealthLine } from "./health-line.ts";
import { threatLine } from "./safeguard-health.ts";
import { damageLines, journalLines, storeLines } from "./storage-health.ts";

/** The checks of a mesh. Those that need the store are separate, so that they cannot delay the report of its failure. */
export function alertChecksOf(mesh: Mesh): AlertCheck[] {
  return [
    async () => statusFindings(mesh),
    async () => {
      const status = mesh.status();
      // Without a schedule, the line only gives advice.
      if (status.backups?.schedule === undefined || !speaksForMesh(status)) return [];
      return [findingOf("backups", [await backupLine(mesh, systemClock.dateMs())])];
    },
    async () => [findingOf("damaged agents", await damageLines(mesh))],
    async () => [findingOf("failed runs", await failedRunLines(mesh))],
  ];
}

function statusFindings(mesh: Mesh): AlertFinding[] {
  const status = mesh.status();
  const { mode = "FULL" } = status;
  const own = [
    findingOf("journal", journalLines(status)),
    findingOf("store", storeLines(status, systemClock.dateMs())),
  ];
  if (!speaksForMesh(status)) return own;
  const problem = mode === "FULL" ? undefined : `the mode is ${mode}; see \`mode\``;
  return [...own, { subject: "mesh", problem }, findingOf("threats", [threatLine(mesh)])];
}

/** Of several nodes, the orchestrator reports what they share. A node that hears none does so too. */
function speaksForMesh({ nodes }: ReturnType<Mesh["status"]>): boolean {
  const orchestrator = nodes?.nodes.find((node) => node.orchestrator);
  return orchestrator === undefined || orchestrator.here || orchestrator.silentMs !== undefined;
}

function findingOf(subject: string, lines: readonly HealthLine[]): AlertFinding {
  const line = lines.find(({ grade }) => grade !== "ok");
  const fix = line?.cure === undefined ? "" : `; see \`${line.cure}\``;
  return { subject, problem: line && `${line.found}${fix}` };
}

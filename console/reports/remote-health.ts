/** The lines of the health check about the systems outside the mesh: devices, services, containers, models and webhooks. */

import type { ListedAgent } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { checkLine } from "../terminal/check-line.ts";
import { formatDuration, formatNumber, present } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import { describeDown, describeFailing } from "./concerns.ts";
import { firstFew, firstLine, type HealthLine, NAMED } from "./health-line.ts";
import { unmatchedRemark } from "./unmatched-names.ts";

/** Empty while every device and service answers, and none keeps failing. */
export function remoteLines(
  down: readonly ListedAgent[],
  failing: readonly ListedAgent[],
): readonly HealthLine[] {
  const listed = (
    rows: readonly ListedAgent[],
    state: string,
    describe: (row: ListedAgent) => string,
  ): string | false => {
    const named = rows
      .slice(0, NAMED)
      .map((row) => `${shownAddress(row.agentId)} ${describe(row)}`);
    return rows.length > 0 && `${formatNumber(rows.length)} ${state}: ${named.join("; ")}`;
  };
  const found = present([
    listed(down, "down", (row) => `is ${firstLine(describeDown(row))}`),
    listed(failing, "failing", (row) => firstLine(describeFailing(row))),
  ]).join("; ");
  if (found === "") return [];
  return [checkLine("devices and services", "attention", found, "agents --remote --worst")];
}

/** One line for each kind with `docker`. */
export function containerLines({ devices }: Mesh): readonly HealthLine[] {
  return (devices?.services?.engines?.() ?? []).map((engine) => {
    const { kind, failure, running, unchecked } = engine;
    if (failure !== undefined)
      return checkLine(
        "containers",
        "attention",
        `${failure}; each keeps its last state`,
        "alerts",
      );
    const found = `${formatNumber(running)} of ${kind}:* running, ${formatNumber(unchecked)} of them without a health check`;
    return checkLine("containers", "ok", found + unmatchedRemark(engine));
  });
}

/** Empty unless enrolled devices have been offline for so long that the counts of agents no longer include them. */
export async function absentLines({ named, devices }: Mesh): Promise<readonly HealthLine[]> {
  if (named === undefined || devices === undefined) return [];
  const found = await named.absentDevices().then(
    (names) =>
      names.length > 0 &&
      `${formatNumber(names.length)} enrolled, and offline for longer than idleMs or since the start: ${names.slice(0, NAMED).map(shownAddress).join(", ")}`,
    (error: Error) => `unknown: ${firstLine(error.message)}`,
  );
  return found === false ? [] : [checkLine("absent devices", "attention", found, "devices")];
}

/** Empty unless a model is paused for more than a minute. */
export function modelLines(mesh: Mesh): readonly HealthLine[] {
  const paused = (mesh.status().modelPauses ?? []).map(
    ({ endpoint, model, leftMs, why, waiting }) =>
      `${firstLine(JSON.stringify(model))} at ${endpoint} is paused for ${formatDuration(leftMs)}, ` +
      `with ${formatNumber(waiting)} waiting (${firstLine(why)})`,
  );
  if (paused.length === 0) return [];
  return [checkLine("models", "attention", firstFew(paused), "status --json")];
}

/** Empty for a mesh without webhooks. */
export function webhookLines({ alerts }: Mesh): readonly HealthLine[] {
  const webhooks = alerts?.webhooks() ?? [];
  if (webhooks.length === 0) return [];
  const failing = webhooks.flatMap(({ name, failure, refusal, waiting }) => {
    if (failure !== undefined && failure !== refusal)
      return `${name} fails, with ${formatNumber(waiting)} waiting: ${firstLine(failure)}`;
    return refusal === undefined
      ? []
      : `${name} has refused a message (${refusal}); check its url and format`;
  });
  if (failing.length === 0) return [checkLine("alerts", "ok", "no delivery has failed")];
  return [checkLine("alerts", "attention", failing.join("; "), "alerts test")];
}

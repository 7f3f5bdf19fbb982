/** `check` and `salvage`: find the damage in a data directory, and leave it behind. */

import { existsSync } from "node:fs";
import { join, resolve, sep } from "node:path";
import { pathToFileURL } from "node:url";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { NamedClient } from "../../../features/named/client.ts";
import type { DamagedAgent } from "../../../features/named/stores/sqlite-check.ts";
import type { CheckReport } from "../../../runtime/damage/check.ts";
import type { SalvageReport } from "../../../runtime/damage/salvage.ts";
import type { DamageContext } from "../../../runtime/damage/start-files.ts";
import { recordedKindsPath, recordKindsPath } from "../../../runtime/data/kinds-path.ts";
import { pendingSnapshot } from "../../../storage/pending-restore.ts";
import {
  type FrontEndCommand,
  frontEndCommand,
  type MeshCommand,
  meshCommand,
} from "../../command/command.ts";
import { dataFolder } from "../../command/front-end.ts";
import { directoryOption } from "../../command/parameters.ts";
import { beforeProcessEnds } from "../../command/stop-signals.ts";
import { text } from "../../command/values.ts";
import { tokenFromFile } from "../../http/http-token.ts";
import {
  breakGlassPath,
  operatorsPath,
  readBreakGlass,
  readOperators,
} from "../../operator/credential-files.ts";
import { ConsoleError, NoMeshError } from "../../terminal/exit.ts";
import { formatCount, present } from "../../terminal/format.ts";
import { escapeControls } from "../../terminal/text-width.ts";
import { keepOwner } from "./keep-owner.ts";
import { checkTarget, fillDirectory } from "./restore-directory.ts";

/** `check`. */
export const checkCommand: MeshCommand = meshCommand({
  name: "check",
  help: "Read the whole journal and store, and list the damaged agents.",
  details:
    "It also reads the other files that can stop a start. " +
    "Exits with 1 if it finds damage. Works on a running mesh, and on the data directory of a stopped one. A running " +
    "mesh rebuilds its store if a page or an index is damaged. With several nodes, it reads only this node's journal.",
  parameters: {},
  examples: ["check"],
  changes: false,
  leastRole: "admin",
  async run({ mesh }): Promise<CheckReport> {
    if (mesh.dataDir === undefined)
      throw new MeshError(
        "MESH_UNSUPPORTED",
        "check: this mesh has no data directory, so it has no files to check",
      );
    const { checkRunning } = await import("../../../runtime/damage/check.ts");
    const store = (mesh.named as NamedClient | undefined)?.store;
    return checkRunning(mesh.dataDir, store, await contextOf(process.env));
  },
  async withoutMesh(dataDir, _args, { env }) {
    assertUsed(dataDir);
    return (await import("../../../runtime/damage/check.ts")).checkStopped(
      dataDir,
      await contextOf(env),
    );
  },
  failed: hasDamage,
  render(report, style) {
    const { hasStore, agents, rows, unchecked, damaged, problems, changingSteps } = report;
    const stored = hasStore
      ? `, which has the latest changes, and the store (${formatCount(agents, "agent")}, ${formatCount(rows, "row")})`
      : "";
    return present([
      `Checked the journal${stored}: ${hasDamage(report) ? style.red("found damage") : style.green("no damage")}`,
      ...[...problems, ...damaged.map(lossOf)].map((line) => `  ${escapeControls(line)}`),
      unchecked > 0 &&
        style.yellow(
          `${formatCount(unchecked, "value")} from an earlier release could not be verified; compact adds checksums`,
        ),
      changingSteps.length > 0 &&
        style.yellow(
          "These steps have changed their agent under an earlier release. Their runs continue, but in a new run only a model's tool may do that (MESH_STEP_CHANGES)",
        ),
      ...changingSteps.map(({ agent, run, name }) =>
        escapeControls(`  ${agent}, run ${run}: ${name}`),
      ),
      hasDamage(report) &&
        "To copy what is intact, stop the mesh and run: mesh-30k salvage --to DIR",
    ]).join("\n");
  },
});

/** `salvage --to DIR`. */
export const salvageCommand: FrontEndCommand = frontEndCommand({
  name: "salvage",
  help: "Copy what is intact in a damaged data directory into a new one, and list what is lost.",
  details:
    "The mesh must be stopped. It runs no action, and does not change the damaged directory. An agent that has lost " +
    "its state is left out, and one that has lost rows keeps the rest. Another damaged file is left out, and " +
    "named. Backups, frozen files and forks are not copied.",
  parameters: {
    to: {
      schema: text("the path of a directory"),
      value: "dir",
      help: "a new or empty directory, best on another disk",
    },
    data: directoryOption("the damaged data directory (default: MESH_DATA, or .mesh-30k here)"),
  },
  examples: ["salvage --to /mnt/new/data"],
  changes: () => true,
  async run(frontEnd, args): Promise<SalvageReport & { readonly to: string }> {
    const dataDir = dataFolder(frontEnd, args.data ?? frontEnd.data);
    const to = resolve(frontEnd.cwd, args.to);
    assertUsed(dataDir);
    if ((to + sep).startsWith(dataDir + sep))
      throw new ConsoleError(
        "CONSOLE_DATA_USED",
        `salvage: --to ${to} is in the damaged directory: expected one outside it`,
      );
    const { salvage } = await import("../../../runtime/damage/salvage.ts");
    let report!: SalvageReport;
    await checkTarget(to, { command: "salvage", flag: "--to" });
    using _ = keepOwner(frontEnd, to, dataDir);
    await fillDirectory(to, {
      beforeEnd: (cleanUp) => beforeProcessEnds(frontEnd, cleanUp),
      async write(part) {
        report = await salvage(dataDir, part, await contextOf(frontEnd.env));
      },
    });
    const kinds = recordedKindsPath(dataDir);
    if (kinds !== undefined) recordKindsPath(to, pathToFileURL(kinds).href);
    return { to, ...report };
  },
  render: ({ to, agents, lost, stale, anyMayBeStale, problems }, style) =>
    present([
      `${style.green("Salvaged")} ${formatCount(agents, "named agent")} into ${escapeControls(to)}`,
      ...[
        ...problems,
        ...lost.map(lossOf),
        ...stale.map((name) => `${name} has lost its latest changes`),
      ].map((line) => `  ${escapeControls(line)}`),
      anyMayBeStale &&
        style.yellow(
          "Some lost writes name no agent. Any agent may be stale or missing, and one-way calls may be lost or run again",
        ),
      !anyMayBeStale && lost.length + stale.length === 0 && "No agent has lost anything",
      "Start the mesh with the new data directory",
    ]).join("\n"),
});

async function contextOf(env: DamageContext["env"]): Promise<DamageContext> {
  const { singleFile } = await import("../../../runtime/damage/start-files.ts");
  const readToken = (path: string): string => tokenFromFile(path, "client-token-file");
  const noOperators = "no operator is enrolled; invite them again before others can reach the mesh";
  const consoleFiles = [
    singleFile(operatorsPath(""), readOperators, noOperators),
    singleFile(breakGlassPath(""), readBreakGlass, "run operators break-glass again"),
    singleFile("client.token", readToken, "clients need the new token"),
  ];
  return { env, consoleFiles };
}

function hasDamage({ damaged, problems }: CheckReport): boolean {
  return damaged.length + problems.length > 0;
}

function lossOf({ name, lostState, lostRows }: DamagedAgent): string {
  return `${name} has lost ${lostState ? "its state" : formatCount(lostRows, "row")}`;
}

/** A mistyped directory must not look like one without damage. */
function assertUsed(dataDir: string): void {
  if (pendingSnapshot(dataDir) !== undefined)
    throw new NoMeshError(
      `${dataDir} has only a backup that restore has verified; start the mesh there first`,
    );
  if (!["journal", "extent.json"].some((name) => existsSync(join(dataDir, name))))
    throw new NoMeshError(`no mesh has run in ${dataDir}: name its directory with --data`);
}

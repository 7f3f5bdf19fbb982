/** Classifies every command for the detection of compromised operators. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { ActKind, Operator, OperatorAct } from "../../base/api/services/threat-api.ts";
import { attempt, defined, isRecord } from "../../base/coordination/primitives/values.ts";
import { type OperatingMode, rankOf } from "../../base/coordination/safeguards/operating-mode.ts";
import {
  indexOfAddress,
  isAtOrBelow,
  withoutTreeName,
} from "../../base/coordination/topology/address.ts";
import { IMPEDANCE_CLASSES } from "../../base/coordination/topology/impedance-class.ts";
import { rowsOfPart } from "../../base/coordination/topology/tree.ts";
import { textWithoutSecrets } from "../operator/audit-entry.ts";
import { servingPart } from "../process/serving-part.ts";
import { formatCount, shortened } from "../terminal/format.ts";
import { targetOf } from "./blast-radius.ts";
import type { MeshCommand } from "./command.ts";
import { writtenCommand } from "./written-command.ts";

type Given = Readonly<Record<string, unknown>>;

/** The kind and weight of an operator action. */
interface Sort {
  readonly kind: ActKind;
  readonly weight?: number;
  /** The target, if the arguments name no address. */
  readonly target?: string;
  /** Share of the mesh affected, if it does not follow from the target. */
  readonly share?: number;
  /** Other targets that the action restores. */
  readonly alsoBack?: readonly string[];
}

/** Weight of manually setting a less degraded mode than the current one. */
const FORCED_MODE = 4;
/** Weight of dismissing a threat. */
const LIFTED_THREAT = 4;

/** Maximum characters of a command that are recorded. */
const MAX_WORDS = 160;
/** Cap on the share counted for a scale-down, because drained agents finish their work first. */
const MAX_DRAINED = 0.2;
/** Commands that only give the mesh work, or take it back. */
const WORK: ReadonlySet<string> = new Set([
  "tell",
  "ask",
  "broadcast",
  "scatter",
  "cascade",
  "operations",
  "delegate",
  "pipeline",
  "reassign",
  "say",
  "inbox",
  // A registration service adds thousands of members in a row, and harms none.
  "add",
]);
/** Commands that affect no agent: they copy data, or run other commands that are counted separately. */
const TOUCHLESS: ReadonlySet<string> = new Set(["backup", "diff", "fork", "undo"]);
/** Read-only commands that show agents' data rather than statistics. */
const READS: ReadonlySet<string> = new Set([
  "inspect",
  "browse",
  "find",
  "tap",
  "runs",
  "evidence",
]);

/**
 * Classifies a command with these arguments. Reads shared memory only. `isFirst` means that no operator is enrolled
 * yet, so an invitation counts as initial setup.
 */
export function actOf(
  mesh: Mesh,
  command: MeshCommand,
  args: Given,
  who: Operator,
  isFirst = false,
): OperatorAct {
  const invites = command.name === "operators" && args.action === "invite";
  const sort = sortOf(mesh, command, args, who);
  const { kind, weight, target, share, alsoBack } =
    isFirst && invites ? { ...sort, kind: "operate" as const } : sort;
  // Most commands are read-only: skip computing their share.
  const touched = kind === "look" ? 0 : (share ?? shareOf(mesh, args));
  // Inactive agents, and those behind a breaker that the mesh opened, are already out of service.
  const isTaken = kind === "remove" && share === undefined;
  return {
    who,
    kind,
    // Strip secrets: the command becomes threat evidence, which is logged and shown to all roles.
    command: shortened(textWithoutSecrets(writtenCommand(command, args)), MAX_WORDS),
    target: target ?? `${command.name} ${targetOf(args)}`,
    share: isTaken ? touched * servingPart(mesh, targetOf(args)) : touched,
    ...defined({ weight, alsoBack }),
  };
}

/** Adds to the result of a dry run the alarm that the real run, or a few more like it, would raise. */
export function withNearAlarm(
  mesh: Mesh,
  command: MeshCommand,
  args: Given,
  who: Operator,
  data: unknown,
): unknown {
  if (args.dryRun !== true || !isRecord(data)) return data;
  const nearAlarm = mesh.threats.nearAlarm(actOf(mesh, command, { ...args, dryRun: false }, who));
  if (nearAlarm === undefined) return data;
  const { left, why } = nearAlarm;
  const which =
    left === 0
      ? "This action"
      : `You have ${formatCount(left, "such action")} left for now. One more`;
  const warning = `${which} would freeze the mesh as a suspected attack (${why}). Wait a few minutes, or use the console on the mesh's machine.`;
  const notes = [...(Array.isArray(data.notes) ? data.notes : []), warning];
  return { ...data, notes, nearAlarm: { ...nearAlarm, warning } };
}

function sortOf(mesh: Mesh, command: MeshCommand, args: Given, who: Operator): Sort {
  const { name } = command;
  if (READS.has(name) || args.action === "show") return readOf(name, args);
  if (!command.changesWith(args)) return { kind: "look" };
  if (WORK.has(name)) return { kind: "work" };
  if (TOUCHLESS.has(name)) return { kind: "operate", share: 0 };
  const place = String(args.target ?? args.scope ?? args.id ?? "");
  switch (name) {
    case "freeze":
      return targetOf(args) === "all"
        ? { kind: "brake" }
        : { kind: "remove", target: targetOf(args) };
    case "thaw":
      return { kind: "restore", target: targetOf(args), alsoBack: thawedBy(mesh, targetOf(args)) };
    case "heal":
      // Healing does not restore the target itself, which may stay frozen or avoided.
      return { kind: "restore", alsoBack: closedBy(mesh, targetOf(args)) };
    case "circuits":
      return { kind: args.action === "trip" ? "remove" : "unguard", target: place };
    case "route":
      // A route for one capability leaves the target serving all others.
      if (args.capability !== undefined) return { kind: "operate" };
      return { kind: args.action === "avoid" ? "remove" : "unguard", target: place };
    case "scale":
      return scaleOf(mesh, args);
    case "mode":
      return modeOf(mesh, args);
    case "keys":
      return keysOf(args, place, who);
    case "devices":
      // One device is no measurable share of the mesh. A key that the operator chooses grants access.
      return {
        kind: args.publicKey === undefined || who.local ? "operate" : "grant",
        target: `devices ${args.device}`,
        share: 0,
      };
    case "operators":
      return operatorsOf(args, who);
    case "tokens":
      return who.local ? { kind: "operate", share: 0 } : { kind: "grant", share: 1 };
    case "certs":
      return { kind: args.action === "issue" ? "grant" : "operate" };
    case "threats":
      // A local operator must always be able to lift a threat, or a frozen mesh could stay frozen forever.
      if (who.local) return { kind: "look" };
      // A remote operator only signs the request to lift a compromise threat; it is lifted locally.
      if (mesh.threats.show(place)?.kind === "orchestrator_compromise") return { kind: "operate" };
      return { kind: "unguard", weight: LIFTED_THREAT, target: place };
    case "quarantine":
      return { kind: args.action === "release" ? "unguard" : "decide", target: place, share: 0 };
    case "conflicts":
      return { kind: "decide", target: place, share: 0 };
    case "destroy":
    case "remove":
    case "import":
    case "compact":
      // The owner's scripts erase or repair one user after another. A remote operator's count toward the rate.
      return { kind: who.local ? "work" : "operate", share: 0 };
    case "stop":
      // An automatic freeze in answer to it would only keep the mesh from draining.
      return { kind: "operate", share: 0 };
    case "kill":
      return { kind: "kill", target: place };
    default:
      return { kind: "operate" };
  }
}

/** Rotating keys grants no new access. Neither does `init` by the local owner, which is initial setup. */
function keysOf({ action }: Given, place: string, { local }: Operator): Sort {
  const target = `keys ${place}`;
  if (action === "init" && !local) return { kind: "grant", target, share: 1 };
  return { kind: action === "revoke" ? "revoke" : "operate", target };
}

/** Invitations and break-glass secrets grant access, except when the local owner creates them during setup. */
function operatorsOf({ action, name = "" }: Given, { local }: Operator): Sort {
  const target = `operators ${name}`.trim();
  if (action === "remove") return { kind: "revoke", target };
  const grants = action === "invite" || action === "break-glass";
  return { kind: grants && !local ? "grant" : "operate", target };
}

function readOf(name: string, args: Given): Sort {
  // Showing a held conflict or message reads one record's data, like inspecting an agent.
  const isHeld = name === "quarantine" || name === "dead-letters" || name === "inbox";
  if (!READS.has(name) && !isHeld) return { kind: "look" };
  return { kind: "read", share: 0, target: isHeld ? `${name} ${args.id}` : targetOf(args) };
}

/** Thawing everything also thaws the scopes that were frozen individually. */
function thawedBy(mesh: Mesh, selector: string): readonly string[] {
  return selector === "all" ? (mesh.status().frozen ?? []).map(({ scope }) => scope) : [];
}

/** Healing closes the breakers at and below its target. */
function closedBy(mesh: Mesh, selector: string): readonly string[] {
  const open = mesh.circuits.list().map(({ target }) => target);
  if (selector === "all" || selector === "orchestrator") return open;
  const { tree } = mesh.topology;
  const groupOf = (cluster: string): string | undefined =>
    tree?.layout[tree.groupOf[tree.clusterNamed.get(cluster) ?? -1]]?.name;
  return open.filter(
    (target) => isAtOrBelow(mesh.topology, target, selector) || groupOf(target) === selector,
  );
}

function scaleOf(mesh: Mesh, args: Given): Sort {
  const count = Number(args.count ?? 0);
  const { total } = mesh.status().agents;
  if (args.action === "add") return { kind: "restore", target: "scale", share: 0 };
  if (args.action !== "remove") return { kind: "operate", share: 0 };
  const share = total === 0 ? 0 : Math.min(MAX_DRAINED, count / total);
  return { kind: "remove", target: "scale", share };
}

/** A more degraded mode than the current one adds a safeguard; a less degraded one removes a safeguard. */
function modeOf(mesh: Mesh, args: Given): Sort {
  if (args.action !== "set") return { kind: "operate", share: 0 };
  const isBetter = rankOf(args.mode as OperatingMode) < rankOf(mesh.mode.status().mode);
  if (!isBetter) return { kind: "operate", share: 0 };
  return { kind: "unguard", weight: FORCED_MODE, target: "mode", share: 0 };
}

/** Share of the mesh's agents that the arguments name. */
function shareOf(mesh: Mesh, args: Given): number {
  const { agents, sectors, clustersPerSector } = mesh.topology;
  const selector = withoutTreeName(mesh.topology, targetOf(args));
  const { tree } = mesh.topology;
  const ofTree = rowsOfPart(tree, selector);
  // Free places do not count, or the only site of a new fleet would be a small share of it.
  if (tree?.members !== undefined && selector !== "all" && selector !== "orchestrator")
    return (attempt(() => mesh.select(selector).length) ?? 0) / (mesh.status().agents.total || 1);
  if (ofTree !== undefined) return ofTree.length / agents;
  // A command on a nonexistent address only returns an error.
  if (
    agents === 0 ||
    (selector.startsWith("sector-") && indexOfAddress(mesh.topology, selector) < 0)
  )
    return 0;
  if (/^sector-\d+$/.test(selector)) return 1 / sectors;
  if (/^sector-\d+\/cluster-\d+$/.test(selector)) return 1 / (sectors * clustersPerSector);
  if (selector === "all" || selector === "orchestrator") return namesNoAgent(args) ? 0 : 1;
  const ofClass = IMPEDANCE_CLASSES.findIndex(({ name }) => name === selector);
  if (ofClass < 0) return 1 / agents;
  return mesh.topology.classOf.filter((index) => index === ofClass).length / agents;
}

/** Whether a command without a target concerns a record or a setting, rather than all agents. */
function namesNoAgent(args: Given): boolean {
  return "id" in args || ("action" in args && !("target" in args || "scope" in args));
}

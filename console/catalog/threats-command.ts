/** `threats`: lists detected attacks and the mesh's responses, and lifts them. */

import { resolve } from "node:path";
import type { Threat, ThreatStatus, Threats } from "../../base/api/services/threat-api.ts";
import { type MeshCommand, type MeshSession, meshCommand } from "../command/command.ts";
import {
  choiceArgument,
  countOption,
  nameOption,
  textArgument,
  textOption,
} from "../command/parameters.ts";
import { text } from "../command/values.ts";
import { operatorOf, placeBeyond } from "../operator/role.ts";
import { ConsoleError } from "../terminal/exit.ts";
import { formatMoment } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Fact, facts, tableOf } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";

const ACTIONS = ["list", "show", "lift"] as const;

type Listed = { readonly status: ThreatStatus; readonly threats: readonly Threat[] };

interface Shown {
  readonly threat: Threat;
  /** The remote operator who signed for the lift, which must then be completed at the console. */
  readonly signedBy?: string;
}

/** `threats [list|show ID|lift ID]`. */
export const threatsCommand: MeshCommand = meshCommand({
  name: "threats",
  help: "List detected threats, show one with its evidence, or lift one.",
  details:
    "Lifting a threat declares it over: locked weights resume learning, a suspended operator can act again, " +
    "circuits opened for it close, and a mesh frozen for it can be thawed. A threat from an operator can be " +
    "lifted only at the console on the mesh's machine. That needs the root key (--root-secret), or another " +
    "operator's signature from the last 15 minutes, given by running the same `threats lift` in the dashboard. " +
    "If there are no keys and no other operator, anyone at the console who is not suspended can lift it.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), or show or lift with an id"),
    id: textArgument("the id of a threat", "a threat, such as threat-1"),
    by: nameOption("name of the person who lifts it (default: your name in the audit log)"),
    reason: textOption("text", "a reason", "reason for lifting it"),
    rootSecret: {
      schema: text("the path of a file").optional(),
      help: "file, readable only by you, with the passphrase or key that decrypts the root key",
      value: "file",
      fromText: (written) => resolve(written),
    },
    limit: countOption(1, 1_000, "maximum number of threats to list, newest first (default: 50)"),
  },
  examples: [
    "threats",
    "threats show threat-1",
    "threats lift threat-1 --by ada --reason 'the drill of Tuesday'",
    "threats lift threat-1 --root-secret /media/stick/passphrase",
  ],
  changes: ({ action }) => action === "lift",
  touches: () => null,
  find: ({ threats }, { id }) => id !== undefined && threatOf(threats, id),
  check: ({ action = "list", id, by, reason, rootSecret, limit }, refuse) => {
    if ((action === "list") === (id !== undefined))
      refuse(action === "list" ? "list takes no <id>" : `${action} needs an <id>`, "id");
    if (action !== "lift" && by !== undefined) refuse("--by applies only to lift", "by");
    if (action !== "lift" && reason !== undefined)
      refuse("a reason applies only to lift", "reason");
    if (action !== "lift" && rootSecret !== undefined)
      refuse("--root-secret applies only to lift", "rootSecret");
    if (action !== "list" && limit !== undefined) refuse("--limit applies only to list", "limit");
  },
  run: async (session, args): Promise<Listed | Shown> => {
    const { action = "list", id = "", by, reason, limit = 50 } = args;
    const { threats } = session.mesh;
    if (action === "list")
      return { status: threats.status(), threats: threats.list().slice(0, limit) };
    const threat = threatOf(threats, id);
    if (action === "show") return { threat };
    const lifter = await lifterOf(session, threat, args);
    if ("signedBy" in lifter) return { threat, ...lifter };
    const lifted = { by: by ?? lifter.by, ...(reason !== undefined && { reason }) };
    return { threat: await threats.lift(id, lifted) };
  },
  render: (outcome, style) =>
    "threat" in outcome ? renderThreat(outcome, style) : renderList(outcome, style),
});

function threatOf(threats: Threats, id: string): Threat {
  const threat = threats.show(id);
  if (threat === undefined)
    throw new ConsoleError("MESH_NO_THREAT", `no threat has the id ${escapeControls(id)}`);
  return threat;
}

/** Determines who vouches for lifting a threat. An operator compromise requires extra proof. */
async function lifterOf(
  { mesh, watch }: MeshSession,
  { id, kind, state }: Threat,
  args: { readonly rootSecret?: string | undefined },
): Promise<{ readonly by: string } | { readonly signedBy: string }> {
  const who = operatorOf(watch?.caller);
  // Another node enforces the local-console rule for its own threats.
  const isElsewhere = id.includes("/");
  if (kind !== "orchestrator_compromise" || state !== "open" || (who.local && isElsewhere))
    return { by: who.name };
  const step = { command: "threats", args };
  const beyond = watch && placeBeyond(watch.caller);
  if (beyond !== undefined) {
    if (!isElsewhere && (await watch?.authorizer.lifts.sign(id, watch.caller, step)))
      return { signedBy: who.name };
    throw new ConsoleError(
      "MESH_NOT_HERE",
      `threats: ${id} can only be lifted at the console on the mesh's machine, not over ${beyond}`,
    );
  }
  const { held, suspended } = mesh.threats.status();
  // No proof is needed from the embedding program, or for a threat that neither froze nor suspended anything.
  if (watch === undefined || !(held || suspended.length > 0)) return { by: who.name };
  const keysIn = mesh.trust?.status().kept ? mesh.dataDir : undefined;
  const what = { id, suspended, keysIn, rootSecret: args.rootSecret };
  return { by: watch.authorizer.lifts.prove(what, watch.caller, step) };
}

function renderList({ status, threats }: Listed, style: Style): string {
  const page = tableOf(threats, "no threats detected", style, {
    THREAT: ({ id }) => id,
    STATE: ({ state }) => stateOf(state, style),
    KIND: ({ kind }) => kind,
    FROM: ({ subject }) => escapeControls(subject),
    SINCE: ({ detectedMs }) => formatMoment(detectedMs),
    DONE: ({ responses }) => escapeControls(responses.at(-1) ?? "–"),
  });
  return [page, ...inForce(status, style)].join("\n");
}

/** The threat responses that are currently in force. */
function inForce({ weightsLocked, held, suspended }: ThreatStatus, style: Style): string[] {
  const lines: string[] = [];
  if (weightsLocked) lines.push("impedance weights are locked");
  if (held) lines.push("the mesh stays frozen until the threat is lifted");
  if (suspended.length > 0) lines.push(`suspended: ${suspended.map(escapeControls).join(", ")}`);
  return lines.map((line) => style.red(line));
}

function stateOf(state: Threat["state"], style: Style): string {
  return state === "open" ? style.red(state) : state;
}

function renderThreat({ threat, signedBy }: Shown, style: Style): string {
  const { id, kind, subject, rule, state, detectedMs, answeredMs, evidence, responses } = threat;
  const { liftedMs, liftedBy, reason } = threat;
  const answered =
    answeredMs === undefined ? "not yet" : `within ${Math.round(answeredMs - detectedMs)} ms`;
  const pairs: Fact[] = [
    ["threat", id],
    ["state", stateOf(state, style)],
    ["kind", kind],
    ["from", escapeControls(subject)],
    ["rule", rule],
    ["found", formatMoment(detectedMs)],
    ["answered", answered],
    ["evidence", evidence.length > 0 && evidence.map(escapeControls).join("\n")],
    ["done", responses.length > 0 && responses.map(escapeControls).join("\n")],
    ["ended", liftedMs !== undefined && formatMoment(liftedMs)],
    ["by", liftedBy && escapeControls(liftedBy)],
    ["reason", reason && escapeControls(reason)],
    ["signed", signedBy && `by ${escapeControls(signedBy)}: lift it at the console within 15 min`],
  ];
  return facts(pairs, style);
}

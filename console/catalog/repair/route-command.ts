/** `route`: manages the agents and classes that traffic avoids. */

import { UnknownActorError } from "../../../base/api/actor/errors.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { AvoidedRoute } from "../../../base/api/mesh/operation-api.ts";
import { hasMembers } from "../../../base/api/named/devices.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { withTreeName } from "../../../base/coordination/topology/address.ts";
import { parseChildAddress } from "../../../base/coordination/topology/child-address.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { NO_EXPORT } from "../../command/name-sorts.ts";
import { choiceArgument, option, scopeArgument, textOption } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { type Barrier, barrierLines, barriersOf } from "../../reports/barriers.ts";
import { formatMoment } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { tableOf } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const ACTIONS = ["list", "avoid", "allow"] as const;

type Outcome =
  | { readonly routes: readonly AvoidedRoute[] }
  | {
      readonly avoided: string;
      readonly capability: string | undefined;
      /** The previous route, if the target was already avoided. */
      readonly before: AvoidedRoute | undefined;
      /** False if the route is unchanged. */
      readonly changed: boolean;
    }
  | {
      readonly allowed: string;
      readonly capability: string | undefined;
      readonly before: AvoidedRoute | undefined;
      /** Whether there was a route to remove. */
      readonly wasAvoided: boolean;
      /** The conflict that still keeps the target avoided. */
      readonly heldFor: string | undefined;
      /** The route of its whole kind, if that still keeps the target avoided. */
      readonly heldWith?: string;
      /** What still keeps work from the target or a part of it. Absent if nothing does. */
      readonly barriers?: readonly Barrier[];
    };

/** `route [list|avoid TARGET|allow TARGET]`. */
export const routeCommand: MeshCommand = meshCommand({
  name: "route",
  help: "Route operations, delegations and selections around an agent or class, or stop doing so.",
  details:
    "Avoided agents keep running. A name stays avoided across unloads and restarts. An avoided service gets no restart and no alert. " +
    "allow exits with code 1 if the target was not avoided, or if a conflict still " +
    "keeps it avoided.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), avoid or allow"),
    target: scopeArgument(
      text("an address or an impedance class").optional(),
      "an address, a role, a name such as service:auth, a kind such as service:*, or an impedance class",
      NO_EXPORT,
    ),
    capability: textOption(
      "name",
      "the name of a capability",
      "only for work that needs this capability",
    ),
    reason: option(
      "text",
      text("a reason", true),
      "reason for avoiding it (default: its current reason)",
    ),
  },
  examples: [
    "route avoid sector-7/cluster-4/agent-12 --reason 'impedance 847ms'",
    "route avoid CLASS_E_LOCAL --capability inference",
    "route allow sector-7/cluster-4/agent-12",
    "route avoid service:auth",
    "route avoid 'service:*'",
    "route list",
  ],
  changes: ({ action }) => action === "avoid" || action === "allow",
  warnings: ({ action, target = "" }, { devices }) =>
    action === "avoid" && target.includes(":") && hasMembers(devices?.kinds.get(kindOfName(target)))
      ? ["it gets no restart and no alert until route allow"]
      : [],
  check: ({ action = "list", target, capability, reason }, refuse) => {
    if (action !== "list" && target === undefined) refuse(`${action} needs a <target>`, "target");
    const surplus = target ?? capability ?? reason;
    if (action === "list" && surplus !== undefined)
      refuse(`list takes no arguments, got ${JSON.stringify(surplus)}`, "target");
    if (action === "allow" && reason !== undefined)
      refuse("a reason applies only to avoid", "reason");
  },
  run: async ({ mesh }, { action = "list", target, capability, reason }): Promise<Outcome> => {
    if (action === "avoid") await checkChild(mesh, String(target));
    // A program may have given another name of the target.
    const isOfTarget = (route: AvoidedRoute): boolean =>
      withTreeName(mesh.topology, route.target) === target;
    // Ignore routes that a conflict owns.
    const before = mesh.route
      .list()
      .filter(({ conflictId }) => conflictId === undefined)
      .find((route) => isOfTarget(route) && route.capability === capability);
    switch (action) {
      case "list":
        return { routes: mesh.route.list() };
      case "avoid": {
        const why = (reason ?? before?.reason) || undefined;
        const changed = before === undefined || before.reason !== why;
        if (changed)
          mesh.route.avoid(before?.target ?? String(target), defined({ capability, reason: why }));
        return { avoided: String(target), capability, before, changed };
      }
      case "allow": {
        const wasAvoided = mesh.route.allow(
          before?.target ?? String(target),
          defined({ capability }),
        );
        const holds = mesh.route.list().filter(isOfTarget);
        const heldFor = holds.find(({ conflictId }) => conflictId !== undefined)?.conflictId;
        const kind = target?.includes(":") ? `${kindOfName(target)}:*` : undefined;
        const heldWith = mesh.route.list().find((route) => route.target === kind)?.target;
        const barriers = barriersOf(mesh, target);
        return {
          allowed: String(target),
          capability,
          before,
          wasAvoided,
          heldFor,
          ...defined({ heldWith }),
          ...(barriers.length > 0 && { barriers }),
        };
      }
    }
  },
  render: renderOutcome,
  inverse: ({ target, capability }, outcome) => {
    const before = "before" in outcome ? outcome.before : undefined;
    const action = before === undefined ? "allow" : "avoid";
    const reason = before && (before.reason ?? "");
    return { command: "route", args: defined({ action, target, capability, reason }) };
  },
  changed: (outcome) =>
    "avoided" in outcome ? outcome.changed : "allowed" in outcome && outcome.wasAvoided,
  failed: (outcome) =>
    "wasAvoided" in outcome &&
    (!outcome.wasAvoided || (outcome.heldFor ?? outcome.heldWith) !== undefined),
});

/** `mesh.route.avoid` ignores a child that has ended, which the command would report as avoided. */
async function checkChild(mesh: Mesh, target: string): Promise<void> {
  if (parseChildAddress(mesh.topology, target) === undefined) return;
  const rows = await mesh.listAgents({ within: target });
  if (!rows.some(({ agentId }) => `${agentId}/`.startsWith(`${target}/`)))
    throw new UnknownActorError(target, "a child that has not ended");
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("routes" in outcome)
    return tableOf(outcome.routes, "no routing exclusions", style, {
      AVOIDED: ({ target }) => target,
      CAPABILITY: ({ capability }) => capability ?? "any",
      SINCE: ({ sinceMs }) => formatMoment(sinceMs),
      REASON: ({ reason }) => escapeControls(reason ?? "–"),
    });
  const { capability } = outcome;
  const only = capability === undefined ? "" : ` for ${capability}`;
  if ("avoided" in outcome) {
    const avoided = style.yellow(outcome.avoided);
    if (!outcome.changed) return `Traffic${only} already avoids ${avoided}`;
    return capability !== undefined && outcome.avoided.startsWith("CLASS_")
      ? `Capability mapping updated: ${avoided} agents now excluded from '${capability}' routing`
      : `Routing updated. Traffic${only} now avoids ${avoided}`;
  }
  if (outcome.heldFor !== undefined) {
    const { allowed, heldFor } = outcome;
    return style.yellow(
      `${allowed} stays excluded until ${heldFor} is resolved: conflicts show ${heldFor}`,
    );
  }
  if (outcome.heldWith !== undefined)
    return style.yellow(
      `${outcome.allowed} stays avoided with its kind, until route allow '${outcome.heldWith}'`,
    );
  if (outcome.barriers !== undefined) {
    const done = outcome.wasAvoided
      ? `The route around ${outcome.allowed}${only} is lifted`
      : `${outcome.allowed} has no route of its own${only}`;
    const lines = barrierLines(outcome.barriers, style);
    return [`${done}, but work is still kept from its agents:`, ...lines].join("\n");
  }
  return outcome.wasAvoided
    ? `Routing updated. Traffic${only} reaches ${style.green(outcome.allowed)} again`
    : style.red(`${outcome.allowed} was not avoided${only}`);
}

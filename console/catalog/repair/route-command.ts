/** `route`: manages the agents and classes that traffic avoids. */

import type { AvoidedRoute } from "../../../api/mesh/operation-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { choiceArgument } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { UsageError } from "../../terminal/exit.ts";
import { formatMoment } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { type Column, table } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const ACTIONS = ["list", "avoid", "allow"] as const;

const COLUMNS: readonly Column[] = [
  { heading: "AVOIDED" },
  { heading: "CAPABILITY" },
  { heading: "SINCE" },
  { heading: "REASON" },
];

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
    };

/** `route [list|avoid TARGET|allow TARGET]`. */
export const routeCommand: MeshCommand = meshCommand({
  name: "route",
  help: "Route operations, delegations and selections around an agent or class, or stop doing so.",
  details:
    "Avoided agents keep running. allow exits with code 1 if the target was not avoided, or if a conflict still " +
    "keeps it avoided.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), avoid or allow"),
    target: {
      schema: text("an address or an impedance class").optional(),
      help: "an address or an impedance class",
      place: "positional",
      complete: "address",
    },
    capability: {
      schema: text("the name of a capability").optional(),
      help: "only for work that needs this capability",
      value: "name",
    },
    reason: {
      schema: text("a reason", true).optional(),
      help: "reason for avoiding it (default: its current reason)",
      value: "text",
    },
  },
  examples: [
    "route avoid sector-7/cluster-4/agent-12 --reason 'impedance 847ms'",
    "route avoid CLASS_E_LOCAL --capability inference",
    "route allow sector-7/cluster-4/agent-12",
    "route list",
  ],
  changes: ({ action }) => action === "avoid" || action === "allow",
  check: ({ action = "list", target, capability, reason }) => {
    if (action !== "list" && target === undefined) {
      throw new UsageError(`route: ${action} needs a <target>`, "route", "target");
    }
    const surplus = target ?? capability ?? reason;
    if (action === "list" && surplus !== undefined) {
      const got = JSON.stringify(surplus);
      throw new UsageError(`route: list takes no arguments, got ${got}`, "route", "target");
    }
    if (action === "allow" && reason !== undefined) {
      throw new UsageError("route: a reason applies only to avoid", "route", "reason");
    }
  },
  run: ({ mesh }, { action = "list", target, capability, reason }): Outcome => {
    const only = capability === undefined ? {} : { capability };
    // Ignore routes that a conflict owns.
    const before = mesh.route
      .list()
      .filter(({ conflictId }) => conflictId === undefined)
      .find((route) => route.target === target && route.capability === capability);
    switch (action) {
      case "list":
        return { routes: mesh.route.list() };
      case "avoid": {
        const why = (reason ?? before?.reason) || undefined;
        const changed = before === undefined || before.reason !== why;
        if (changed)
          mesh.route.avoid(String(target), { ...only, ...(why !== undefined && { reason: why }) });
        return { avoided: String(target), capability, before, changed };
      }
      case "allow": {
        const wasAvoided = mesh.route.allow(String(target), only);
        const holds = mesh.route.list().filter((route) => route.target === target);
        const heldFor = holds.find(({ conflictId }) => conflictId !== undefined)?.conflictId;
        return { allowed: String(target), capability, before, wasAvoided, heldFor };
      }
    }
  },
  render: renderOutcome,
  inverse: ({ target, capability }, outcome) => {
    const before = "before" in outcome ? outcome.before : undefined;
    return {
      command: "route",
      args: {
        action: before === undefined ? "allow" : "avoid",
        target,
        ...(capability !== undefined && { capability }),
        ...(before !== undefined && { reason: before.reason ?? "" }),
      },
    };
  },
  changed: (outcome) =>
    "avoided" in outcome ? outcome.changed : "allowed" in outcome && outcome.wasAvoided,
  failed: (outcome) =>
    "wasAvoided" in outcome && (!outcome.wasAvoided || outcome.heldFor !== undefined),
});

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("routes" in outcome) {
    const rows = outcome.routes.map(({ target, capability, sinceMs, reason }) => [
      target,
      capability ?? "any",
      formatMoment(sinceMs),
      escapeControls(reason ?? "–"),
    ]);
    return table(COLUMNS, rows, "no routing exclusions", style);
  }
  const { capability } = outcome;
  const only = capability === undefined ? "" : ` for ${capability}`;
  if ("avoided" in outcome && !outcome.changed)
    return `Traffic${only} already avoids ${style.yellow(outcome.avoided)}`;
  const mapped = capability !== undefined && /^CLASS_/.test(targetOf(outcome));
  if (mapped && "avoided" in outcome)
    return (
      `Capability mapping updated: ${style.yellow(outcome.avoided)} agents now excluded ` +
      `from '${capability}' routing`
    );
  if ("avoided" in outcome) {
    return `Routing updated. Traffic${only} now avoids ${style.yellow(outcome.avoided)}`;
  }
  if (outcome.heldFor !== undefined) {
    const { allowed, heldFor } = outcome;
    return style.yellow(
      `${allowed} stays excluded until ${heldFor} is resolved: conflicts show ${heldFor}`,
    );
  }
  return outcome.wasAvoided
    ? `Routing updated. Traffic${only} reaches ${style.green(outcome.allowed)} again`
    : style.red(`${outcome.allowed} was not avoided${only}`);
}

function targetOf(outcome: Exclude<Outcome, { readonly routes: unknown }>): string {
  return "avoided" in outcome ? outcome.avoided : outcome.allowed;
}

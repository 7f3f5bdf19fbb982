/** `quarantine`: manages conflicting data that is withheld from the mesh until someone decides on it. */

import type {
  Quarantine,
  QuarantinedData,
  QuarantinedItem,
  Release,
} from "../../api/services/conflict-api.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import {
  choiceArgument,
  choiceOption,
  countOption,
  nameOption,
  textArgument,
  textOption,
} from "../command/parameters.ts";
import { ConsoleError } from "../terminal/exit.ts";
import { formatBytes, formatMoment } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Fact, facts, tableOf } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";

const ACTIONS = ["list", "show", "release", "discard"] as const;
const RECEIVERS = ["agent", "caller"] as const;

type Outcome =
  | { readonly held: readonly QuarantinedItem[] }
  | { readonly data: QuarantinedData }
  | { readonly released: Release }
  | { readonly discarded: string; readonly wasHeld: boolean };

/** `quarantine [list|show ID|release ID|discard ID]`. */
export const quarantineCommand: MeshCommand = meshCommand({
  name: "quarantine",
  help: "List, show, release or discard quarantined conflict data.",
  details:
    "release sends the message to its agent again, or prints the data with --to caller. Exit code 1 if the agent " +
    "refuses the message, or if there was nothing to discard.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), show, release or discard with an id"),
    id: textArgument("the id of a conflict", "id of a conflict"),
    to: choiceOption(
      "agent|caller",
      RECEIVERS,
      "recipient of the released data (default: the agent, if the data is its message)",
    ),
    reason: textOption("text", "a reason", "reason for discarding it"),
    by: nameOption("name of the person who decides"),
    limit: countOption(1, 1_000_000, "maximum number of items to list (default: 50)"),
  },
  examples: ["quarantine", "quarantine release conflict-hogw9h0rah6a4ab1 --to caller"],
  changes: ({ action }) => action === "release" || action === "discard",
  destroys: ({ action }) => action === "discard",
  touches: () => null,
  find: ({ quarantine }, { id }) => id !== undefined && heldOf(quarantine, id),
  check: ({ action = "list", id, to, reason }, refuse) => {
    if ((action === "list") === (id !== undefined))
      refuse(action === "list" ? "list takes no <id>" : `${action} needs an <id>`);
    if (to !== undefined && action !== "release") refuse("--to applies only to release");
    if (reason !== undefined && action !== "discard") refuse("--reason applies only to discard");
  },
  run: async (
    { mesh, tell },
    { action = "list", id = "", to, reason, by, limit = 50 },
  ): Promise<Outcome> => {
    const { quarantine } = mesh;
    switch (action) {
      case "list":
        return { held: await quarantine.list(limit) };
      case "show":
        return { data: await heldOf(quarantine, id) };
      case "release":
        if (to !== "caller" && mesh.status().state === "frozen")
          tell?.(
            "the mesh is frozen: messages to agents, and this command, wait until it is thawed",
          );
        return { released: await quarantine.release(id, defined({ by, to })) };
      case "discard":
        return { discarded: id, wasHeld: await quarantine.discard(id, defined({ by, reason })) };
    }
  },
  render: renderOutcome,
  failed: (outcome) =>
    ("released" in outcome && outcome.released.delivery === "refused") ||
    ("discarded" in outcome && !outcome.wasHeld),
});

async function heldOf(quarantine: Quarantine, id: string): Promise<QuarantinedData> {
  const data = await quarantine.show(id);
  if (data === undefined)
    throw new ConsoleError("MESH_NOT_QUARANTINED", `nothing is quarantined for ${id}`);
  return data;
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("held" in outcome)
    return tableOf(outcome.held, "nothing is quarantined", style, {
      CONFLICT: ({ conflictId }) => conflictId,
      SINCE: ({ atMs }) => formatMoment(atMs),
      SIZE: { right: ({ bytes }) => formatBytes(bytes) },
    });
  if ("data" in outcome) {
    const { conflictId, atMs, bytes, agent, messageId, value, detail } = outcome.data;
    const pairs: Fact[] = [
      ["conflict", conflictId],
      ["since", formatMoment(atMs)],
      ["size", formatBytes(bytes)],
      ["agent", agent],
      ["message", escapeControls(messageId)],
      ["value", whole(value)],
    ];
    if (detail !== undefined) pairs.push(["detail", whole(detail)]);
    return facts(pairs, style);
  }
  if ("discarded" in outcome) {
    return outcome.wasHeld
      ? `${outcome.discarded}: data discarded, conflict record kept`
      : style.red(`nothing is quarantined for ${outcome.discarded}`);
  }
  const { conflictId, delivery, value } = outcome.released;
  switch (delivery) {
    case "accepted":
      return `${conflictId}: ${style.green("redelivered to its agent")}`;
    case "refused":
      return `${conflictId}: ${style.red("its agent refused it")}; it stays in quarantine`;
    case "handed-out":
      return whole(value);
  }
}

/** Never truncated, because released data has no other copy. */
function whole(value: unknown): string {
  return escapeControls(JSON.stringify(value) ?? "nothing");
}

/** `quarantine`: manages conflicting data that is withheld from the mesh until someone decides on it. */

import type {
  Quarantine,
  QuarantinedData,
  QuarantinedItem,
  Release,
} from "../../api/services/conflict-api.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import { choiceArgument, choiceOption, countOption } from "../command/parameters.ts";
import { text } from "../command/values.ts";
import { ConsoleError, UsageError } from "../terminal/exit.ts";
import { formatBytes, formatMoment } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Column, facts, table } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";

const ACTIONS = ["list", "show", "release", "discard"] as const;
const RECEIVERS = ["agent", "caller"] as const;

type Outcome =
  | { readonly held: readonly QuarantinedItem[] }
  | { readonly data: QuarantinedData }
  | { readonly released: Release }
  | { readonly discarded: string; readonly wasHeld: boolean };

const COLUMNS: readonly Column[] = [
  { heading: "CONFLICT" },
  { heading: "SINCE" },
  { heading: "SIZE", align: "right" },
];

/** `quarantine [list|show ID|release ID|discard ID]`. */
export const quarantineCommand: MeshCommand = meshCommand({
  name: "quarantine",
  help: "List, show, release or discard quarantined conflict data.",
  details:
    "release sends the message to its agent again, or prints the data with --to caller. Exit code 1 if the agent " +
    "refuses the message, or if there was nothing to discard.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), show, release or discard with an id"),
    id: {
      schema: text("the id of a conflict").optional(),
      help: "id of a conflict",
      place: "positional",
    },
    to: choiceOption(
      "agent|caller",
      RECEIVERS,
      "recipient of the released data (default: the agent, if the data is its message)",
    ),
    reason: {
      schema: text("a reason").optional(),
      help: "reason for discarding it",
      value: "text",
    },
    by: {
      schema: text("a name").optional(),
      help: "name of the person who decides",
      value: "name",
    },
    limit: countOption(1, 1_000_000, "maximum number of items to list (default: 50)"),
  },
  examples: ["quarantine", "quarantine release conflict-hogw9h0rah6a4ab1 --to caller"],
  changes: ({ action }) => action === "release" || action === "discard",
  destroys: ({ action }) => action === "discard",
  touches: () => null,
  find: ({ quarantine }, { id }) => id !== undefined && heldOf(quarantine, id),
  check: ({ action = "list", id, to, reason }) => {
    if ((action === "list") === (id !== undefined)) {
      const wrong = action === "list" ? "list takes no <id>" : `${action} needs an <id>`;
      throw new UsageError(`quarantine: ${wrong}`, "quarantine");
    }
    if (to !== undefined && action !== "release")
      throw new UsageError("quarantine: --to applies only to release", "quarantine");
    if (reason !== undefined && action !== "discard")
      throw new UsageError("quarantine: --reason applies only to discard", "quarantine");
  },
  run: async (
    { mesh, tell },
    { action = "list", id = "", to, reason, by, limit = 50 },
  ): Promise<Outcome> => {
    const { quarantine } = mesh;
    const who = by === undefined ? {} : { by };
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
        return {
          released: await quarantine.release(id, { ...who, ...(to !== undefined && { to }) }),
        };
      case "discard": {
        const how = { ...who, ...(reason !== undefined && { reason }) };
        return { discarded: id, wasHeld: await quarantine.discard(id, how) };
      }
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
  if ("held" in outcome) {
    const rows = outcome.held.map(({ conflictId, atMs, bytes }) => [
      conflictId,
      formatMoment(atMs),
      formatBytes(bytes),
    ]);
    return table(COLUMNS, rows, "nothing is quarantined", style);
  }
  if ("data" in outcome) {
    const { conflictId, atMs, bytes, agent, messageId, value } = outcome.data;
    const pairs: (readonly [string, string])[] = [
      ["conflict", conflictId],
      ["since", formatMoment(atMs)],
      ["size", formatBytes(bytes)],
      ["agent", agent],
      ["message", escapeControls(messageId)],
      ["value", whole(value)],
    ];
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

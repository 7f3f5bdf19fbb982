/** `quarantine`: manages conflicting data that is withheld from the mesh until someone decides on it. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type {
  Quarantine,
  QuarantinedData,
  QuarantinedItem,
  Release,
} from "../../base/api/services/conflict-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import {
  choiceArgument,
  choiceOption,
  countOption,
  flagOption,
  nameOption,
  textArgument,
  textOption,
} from "../command/parameters.ts";
import { deciderOf } from "../operator/role.ts";
import { type QuarantineCounts, quarantinedInWords } from "../reports/child-counts.ts";
import { ConsoleError } from "../terminal/exit.ts";
import { formatBytes, formatCount, formatMoment } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Fact, facts, tableOf, withTotal } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";

const ACTIONS = ["list", "show", "release", "discard"] as const;
const RECEIVERS = ["agent", "caller"] as const;
/** More than the quarantines of all nodes hold. */
const ALL = 1_000_000;
/** Discards that share a write to the disk. */
const AT_ONCE = 100;

type Outcome =
  | {
      readonly held: readonly QuarantinedItem[];
      readonly total: number;
      /** The agents that their supervisors have quarantined, which `held` does not list. Absent if there are none. */
      readonly supervised?: QuarantineCounts;
    }
  | { readonly data: QuarantinedData }
  | { readonly released: Release }
  | { readonly discarded: string; readonly wasHeld: boolean; readonly count?: number };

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
    andOlder: flagOption("also discard every item that is older"),
    by: nameOption("name of the person who decides"),
    limit: countOption(1, ALL, "maximum number of items to list (default: 50)"),
  },
  examples: ["quarantine", "quarantine release conflict-hogw9h0rah6a4ab1 --to caller"],
  changes: ({ action }) => action === "release" || action === "discard",
  destroys: ({ action }) => action === "discard",
  touches: () => null,
  find: ({ quarantine }, { id }) => id !== undefined && heldOf(quarantine, id),
  warnings: async ({ id = "", andOlder }, { quarantine }) =>
    andOlder ? [`Discards ${formatCount((await fromItem(quarantine, id)).length, "item")}.`] : [],
  check: ({ action = "list", id, to, reason, andOlder }, refuse) => {
    if ((action === "list") === (id !== undefined))
      refuse(action === "list" ? "list takes no <id>" : `${action} needs an <id>`);
    if (to !== undefined && action !== "release") refuse("--to applies only to release");
    if (reason !== undefined && action !== "discard") refuse("--reason applies only to discard");
    if (andOlder === true && action !== "discard") refuse("--and-older applies only to discard");
  },
  run: async ({ mesh, tell, watch }, args): Promise<Outcome> => {
    const { action = "list", id = "", to, reason, andOlder, limit = 50 } = args;
    const by = deciderOf(watch?.caller, args.by);
    const { quarantine } = mesh;
    switch (action) {
      case "list": {
        const held = await quarantine.list(limit);
        const all = held.length < limit ? held : await quarantine.list(ALL);
        return { held, total: all.length, ...supervisedOf(mesh) };
      }
      case "show":
        return { data: await heldOf(quarantine, id) };
      case "release":
        if (to !== "caller" && mesh.status().state === "frozen")
          tell?.(
            "the mesh is frozen: messages to agents, and this command, wait until it is thawed",
          );
        return { released: await quarantine.release(id, defined({ by, to })) };
      case "discard":
        if (andOlder === true) {
          const count = await discardFrom(quarantine, id, defined({ by, reason }));
          return { discarded: id, wasHeld: count > 0, count };
        }
        return { discarded: id, wasHeld: await quarantine.discard(id, defined({ by, reason })) };
    }
  },
  render: renderOutcome,
  failed: (outcome) =>
    ("released" in outcome && outcome.released.delivery === "refused") ||
    ("discarded" in outcome && !outcome.wasHeld),
});

function supervisedOf(mesh: Mesh): { readonly supervised?: QuarantineCounts } {
  const { agents, children } = mesh.status();
  const ofChildren = children?.quarantined ?? 0;
  if (agents.quarantined + ofChildren === 0) return {};
  return {
    supervised: {
      agents: { quarantined: agents.quarantined },
      children: { quarantined: ofChildren },
    },
  };
}

async function heldOf(quarantine: Quarantine, id: string): Promise<QuarantinedData> {
  const data = await quarantine.show(id);
  if (data === undefined)
    throw new ConsoleError("MESH_NOT_QUARANTINED", `nothing is quarantined for ${id}`);
  return data;
}

/** An item and all older ones. What has arrived since the operator saw the list is not among them. */
async function fromItem(quarantine: Quarantine, id: string): Promise<readonly QuarantinedItem[]> {
  const held = await quarantine.list(ALL);
  const first = held.findIndex(({ conflictId }) => conflictId === id);
  return first < 0 ? [] : held.slice(first);
}

/** Discards the items of {@link fromItem}, and returns their number. */
async function discardFrom(
  quarantine: Quarantine,
  id: string,
  options: Parameters<Quarantine["discard"]>[1],
): Promise<number> {
  // Oldest first, so that the same command can finish what a failure has left.
  const items = (await fromItem(quarantine, id)).toReversed();
  let count = 0;
  for (let from = 0; from < items.length; from += AT_ONCE) {
    const batch = items.slice(from, from + AT_ONCE);
    const held = await Promise.all(
      batch.map((item) => quarantine.discard(item.conflictId, options)),
    );
    count += held.filter(Boolean).length;
  }
  return count;
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("held" in outcome) {
    const page = tableOf(outcome.held, "no conflict data is quarantined", style, {
      CONFLICT: ({ conflictId }) => conflictId,
      SINCE: ({ atMs }) => formatMoment(atMs),
      SIZE: { right: ({ bytes }) => formatBytes(bytes) },
    });
    const list = withTotal(page, outcome.held.length, outcome.total, style);
    if (outcome.supervised === undefined) return list;
    const agents = style.yellow(quarantinedInWords(outcome.supervised));
    return `${list}\nSupervisors have quarantined ${agents} (${style.cyan("agents --state quarantined")})`;
  }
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
    if (outcome.count)
      return `${formatCount(outcome.count, "item")} discarded, conflict records kept`;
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

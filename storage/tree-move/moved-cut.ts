/** Gives the contents of a mesh snapshot the rows that their agents have in a changed tree. */

import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import { senderNameOf } from "../../actors/thread/message-id.ts";
import { sectorOfName } from "../../actors/thread/names.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Cut, CutDeadLetter, CutMessage, CutSnapshot } from "../../base/api/mesh/cut.ts";
import type { TreeChanges } from "../../base/api/mesh/tree.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { listAgents } from "../../base/coordination/topology/address.ts";
import { NO_MEMBER_REF } from "../../base/coordination/topology/member-record.ts";
import { topologyWithMembers } from "../../base/coordination/topology/stored-members.ts";
import {
  coordinatorOf,
  isNamedRow,
  MAX_SPAWN_CAPACITY,
  namedRowsOf,
  type Topology,
  topologySize,
} from "../../base/coordination/topology/topology.ts";
import { hasAgentAt, roleAt } from "../../base/coordination/topology/tree.ts";
import { describeTreeChanges } from "../../base/coordination/topology/tree-changes.ts";
import {
  isRemoved,
  likelyRename,
  planMove,
  refsAfter,
  removalsOf,
  type TreeMove,
} from "../../base/coordination/topology/tree-move.ts";
import { formerSender } from "../../base/coordination/topology/tree-refs.ts";
import type { SentResource } from "../../mailbox/actor-resource.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { countsOfHeld } from "../freeze/cut-counts.ts";
import { isForFormerMember } from "../freeze/cut-members.ts";
import { withChildRows } from "../freeze/cut-rows.ts";
import { movedAgenda } from "./moved-agenda.ts";
import { EventMover } from "./moved-events.ts";
import { movedGuards, movedRegistry } from "./moved-guards.ts";
import { moveMembers, stamping } from "./moved-members.ts";

/** A snapshot in a changed tree. */
export interface MovedCut {
  readonly cut: Cut;
  readonly move: TreeMove;
  /** What it no longer has, in words, such as `states of removed agents: 2`. */
  readonly dropped: readonly string[];
}

/** What a move needs besides the snapshot. */
export interface MoveTarget {
  readonly to: Topology;
  readonly changes: TreeChanges | undefined;
  /** The name of the named agent that has this snapshot. */
  nameOf(snapshot: Uint8Array): string;
}

/** The reason for a refusal while an operation or a named agent's send is unfinished. */
export const UNFINISHED =
  "an operation is unfinished. Start with the previous tree, let it finish or cancel it (`operations cancel`), stop the mesh, and then change the tree";

/** The error of a change that is refused. `reason` includes the way out. */
export function refusedMove(from: Topology, to: Topology, reason: string): MeshError {
  const text = `${describeChanges(from, to)}: ${reason}. Nothing was changed`;
  return new MeshError("MESH_JOURNAL_MISMATCH", text);
}

/** What differs between two topologies, by the options that decide it. */
export function describeChanges(from: Topology, to: Topology): string {
  const ofTree = describeTreeChanges(from.tree?.layout, to.tree?.layout);
  if (Math.sign(from.named) === Math.sign(to.named)) return ofTree || "maxActive has changed";
  const ofKinds = to.named > 0 ? "kinds is new" : "kinds is gone";
  return ofTree === "" ? ofKinds : `${ofTree}, ${ofKinds}`;
}

/**
 * Keeps what a restart keeps: states, waiting messages and events, dead letters and refs. Quarantines, threats, routes and
 * waiting operations follow too. Throws MESH_JOURNAL_MISMATCH if data would have no agent, or if an operation is unfinished.
 */
export function moveCut(stored: Cut, { to: wanted, changes, nameOf }: MoveTarget): MovedCut {
  // The origin of a message may be a child on another node.
  const topology = { ...stored.topology, spawnCapacity: MAX_SPAWN_CAPACITY };
  const from = topologyWithMembers({ topology, members: stored.members });
  const to = topologyWithMembers({ topology: topologySize(wanted) });
  const cut = withoutFormerTargets(stored, from);
  const move = planMove(from, to, changes?.renamed);
  if (move.crowded.length > 0)
    throw refusedMove(
      from,
      to,
      `${move.crowded[0]}. Raise it, or remove some with the previous tree first`,
    );
  const sends = cut.belongings.filter((each): each is SentResource => each.kind === "sent");
  if (cut.gathers.length > 0 || sends.some(({ agent }) => isNamedRow(from, agent)))
    throw refusedMove(from, to, UNFINISHED);
  // A repeated turn recognizes what it has sent by its bytes, and a mesh with kinds encodes messages differently.
  if (sends.length > 0 && Math.sign(from.named) !== Math.sign(to.named))
    throw refusedMove(
      from,
      to,
      "a handler was interrupted after a durable send, which it would repeat if kinds were added or left out. " +
        "Start the mesh with the earlier settings, and stop it gracefully",
    );
  const owners = ownersOf(cut);
  checkOwners(cut, move, owners, new Set(changes?.removed));
  const withoutData = move.gone.filter((row) => !owners.has(row));

  const { members, dropped: ofMembers } = moveMembers(cut, move);
  const rows = new Map([...move.rows, ...namedRows(cut.snapshots, move, nameOf)]);
  const isGone = (row: number): boolean => isAgentOf(from, row) && !rows.has(row);
  const readdress = readdressing(cut, move, rows);
  const senders = new Map<string, number>();
  const snapshots = cut.snapshots.flatMap(({ agent, bytes }) =>
    rows.has(agent) ? [{ agent: rows.get(agent) as number, bytes }] : [],
  );
  // Signals are about children and watches, which end here.
  const messages = cut.messages
    .filter(({ kind, target }) => kind !== "signal" && target < from.spawnBase && !isGone(target))
    .map((message) => withOrigin(readdress(message), message, move, senders));
  const events = new EventMover(cut, move);
  const deadLetters = (cut.deadLetters ?? [])
    .filter(({ target }) => !isGone(target))
    .map((letter) => events.letter(readdress(letter)));
  const { lifted, ...guards } = movedGuards(cut, move);
  const { agenda, dropped } = movedAgenda(cut, move, changes?.renamed);
  const refs = refsAfter(move, [...senders.keys()], withoutData);
  const hadMembers = members.lastRef > NO_MEMBER_REF;
  const moved = withChildRows({
    ...cut,
    members: to.tree?.members && members,
    agenda,
    ...guards,
    topology: {
      ...topologySize(to),
      refs: { ...refs, ...(hadMembers && { lastMember: members.lastRef }) },
    },
    snapshots,
    messages,
    deadLetters,
    ...(cut.events && { events: cut.events.map((event) => events.event(event)) }),
    belongings: sends.flatMap((send) =>
      rows.has(send.agent) ? [{ ...send, agent: rows.get(send.agent) as number }] : [],
    ),
    operations: [],
    registry: movedRegistry(cut.registry, { ...move, rows }),
    arrivals: { kind: cut.arrivals.kind, shares: [] },
    counts: countsOfHeld(messages.length),
  });
  return {
    cut: moved,
    move,
    dropped: [...droppedOf(cut, from, isGone), ...ofMembers, ...dropped, ...lifted],
  };
}

function isAgentOf({ tree }: Topology, row: number): boolean {
  return tree !== undefined && hasAgentAt(tree, row);
}

/** Takes what was sent to removed members out of their rows, which would give it to other agents. */
function withoutFormerTargets(cut: Cut, from: Topology): Cut {
  if (from.tree?.members === undefined) return cut;
  const retarget = <Message extends CutMessage | CutDeadLetter>(message: Message): Message =>
    isForFormerMember(from, message) ? { ...message, target: from.leadBase } : message;
  const deadLetters = (cut.deadLetters ?? []).map(retarget);
  return { ...cut, messages: cut.messages.map(retarget), deadLetters };
}

/** The rows that have a member, a state, a message or a dead letter. */
function ownersOf(cut: Cut): ReadonlySet<number> {
  const owners = new Set(cut.snapshots.map(({ agent }) => agent));
  for (const { agent } of cut.members?.records ?? []) owners.add(agent);
  for (const { kind, target } of cut.messages) if (kind !== "signal") owners.add(target);
  for (const { target } of cut.deadLetters ?? []) owners.add(target);
  return owners;
}

/** Throws unless each state, message and dead letter keeps its agent, or belongs to one that is `removed`. */
function checkOwners(
  cut: Cut,
  move: TreeMove,
  owners: ReadonlySet<number>,
  removed: ReadonlySet<string>,
): void {
  const { from, to, gone } = move;
  const isOfKinds = (row: number): boolean =>
    isNamedRow(from, row) || (row >= from.coordinatorBase && row < from.orchestrator);
  if (to.named === 0 && (cut.stored !== undefined || [...owners].some(isOfKinds)))
    throw refusedMove(
      from,
      to,
      "there are named agents, but no kinds. Start with kinds, let the waiting calls finish, delete their dead letters, " +
        "stop the mesh, and then leave kinds out",
    );
  const orphans = gone.filter((row) => owners.has(row) && !isRemoved(move, row, removed));
  if (orphans.length === 0) return;
  const entries = JSON.stringify([...removed, ...removalsOf(move, orphans)]);
  const rename = JSON.stringify(likelyRename(move) ?? { old: "new" });
  throw refusedMove(
    from,
    to,
    `the tree no longer has ${listAgents(from, orphans)}, for which ${cut.members ? "members, " : ""}states, messages or dead letters are stored. ` +
      `If a role or a group has a new name that the stored tree does not use, set treeChanges: { renamed: ${rename} }. ` +
      `To delete those instead, set treeChanges: { removed: ${entries} }`,
  );
}

/** A row for each named agent that has a snapshot, in the sector that its name has now. */
function namedRows(
  snapshots: readonly CutSnapshot[],
  { from, to }: TreeMove,
  nameOf: MoveTarget["nameOf"],
): Map<number, number> {
  const rows = new Map<number, number>();
  const used = new Int32Array(to.sectors);
  for (const { agent, bytes } of snapshots) {
    if (!isNamedRow(from, agent)) continue;
    const sector = sectorOfName(nameOf(bytes), to.sectors);
    const range = namedRowsOf(to, sector);
    const row = range.from + used[sector]++;
    if (row >= range.to)
      throw refusedMove(
        from,
        to,
        "more named agents were active than maxActive has rows for. Raise maxActive for this start",
      );
    rows.set(agent, row);
  }
  return rows;
}

/** Returns what gives a message its new target and sender. A sender that has no row any more becomes the outside. */
function readdressing(cut: Cut, move: TreeMove, rows: ReadonlyMap<number, number>) {
  const { from, to } = move;
  const withStamp = stamping(move);
  const codec = PayloadCodec.ofShapes(cut.shapes);

  function targetOf({ target, payload }: CutMessage | CutDeadLetter): number {
    if (target >= from.spawnBase) return target - from.spawnBase + to.spawnBase;
    if (target === from.orchestrator) return to.orchestrator;
    if (target === from.leadBase) return to.leadBase;
    if (roleAt(from.tree, target) !== undefined) return rows.get(target) as number;
    // It may be a dead letter because it cannot be decoded.
    const call = attempt(() => payload && "bytes" in payload && codec.decodeBytes(payload.bytes));
    const name: unknown = Array.isArray(call) ? call[0] : undefined;
    if (typeof name === "string" && name.includes(":")) return coordinatorOfName(to, name);
    // A coordinator makes a dead letter of a message that names no agent.
    return rows.get(target) ?? coordinatorOf(to, 0);
  }

  return <Message extends CutMessage | CutDeadLetter>(message: Message): Message =>
    withStamp({
      ...message,
      target: targetOf(message),
      sender:
        (message.sender < from.agents ? rows.get(message.sender) : undefined) ?? to.orchestrator,
    });
}

/**
 * The moved message with the `originId` that it had, by which runs, devices and users recognize a repeated delivery. If
 * its sender has another address now, the earlier one is added to `senders`.
 */
function withOrigin(
  moved: CutMessage,
  { firstName, sender, sequence, createdMs }: CutMessage,
  { from, to }: TreeMove,
  senders: Map<string, number>,
): CutMessage {
  const [source, ...rest] = firstName ?? [sender, sequence, createdMs];
  const address = senderNameOf(from, source);
  if (firstName === undefined && address === senderNameOf(to, moved.sender)) return moved;
  const index = getOrCreate(senders, address, () => senders.size);
  return { ...moved, firstName: [formerSender(index), ...rest] };
}

function droppedOf(cut: Cut, from: Topology, isGone: (row: number) => boolean): string[] {
  const countOf = <Entry>(entries: readonly Entry[], test: (entry: Entry) => boolean): number =>
    entries.reduce((sum, entry) => sum + Number(test(entry)), 0);
  const isVacant = (row: number): boolean =>
    row < from.agents && !isNamedRow(from, row) && !isAgentOf(from, row);
  const counts = {
    "states of removed agents": countOf(cut.snapshots, ({ agent }) => isGone(agent)),
    "states in vacant places": countOf(cut.snapshots, ({ agent }) => isVacant(agent)),
    "messages to removed agents": countOf(cut.messages, ({ target }) => isGone(target)),
    "dead letters of removed agents": countOf(cut.deadLetters ?? [], ({ target }) =>
      isGone(target),
    ),
    children: countOf(cut.belongings, ({ kind }) => kind === "child"),
    "messages to children": countOf(cut.messages, ({ target }) => target >= from.spawnBase),
    signals: countOf(cut.messages, ({ kind }) => kind === "signal"),
    timers: countOf(cut.belongings, ({ kind }) => kind === "timer"),
    watches: countOf(cut.belongings, ({ kind }) => kind === "watch"),
  };
  return Object.entries(counts).flatMap(([what, count]) => (count > 0 ? `${what}: ${count}` : []));
}

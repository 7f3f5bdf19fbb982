/** `mesh.find` for a role, on main: has each worker search its states, and merges what they find. */

import { REQUEST_MS } from "../../actors/messaging/control-sender.ts";
import type { SearchReply, SearchRequest } from "../../actors/thread/control-requests.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import type { AgentNames } from "../../base/api/mesh/mesh-services.ts";
import type { RoleFindOptions, RoleMatch } from "../../base/api/mesh/role-queries.ts";
import { sectorAddress } from "../../base/coordination/topology/address.ts";
import type { IndexRange } from "../../base/coordination/topology/placement.ts";
import { coordinatorOf } from "../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import { checkOptions } from "../../features/client/options.ts";
import { parseWhere } from "../../features/named/queries/conditions.ts";
import { checkedField } from "../../features/named/queries/fields.ts";
import { FIND_RULES } from "../../features/named/queries/finder.ts";
import { MatchList } from "./match-list.ts";
import type { InspectionParts } from "./parts.ts";

const { user: _user, partial: _partial, ...SHARED_RULES } = FIND_RULES;
const RULES: typeof FIND_RULES = {
  ...SHARED_RULES,
  after: ["a match of the previous page", (value) => typeof Object(value).address === "string"],
};

/** The pause before a sector that moves is searched again, ms. */
const RETRY_MS = 20;

/** The roles and fields that a worker has seen in a slice. */
type Seen = Omit<SearchReply, "matches">;

/** See `RoleQueries.find`. `kinds` are the names that an error offers besides the roles. */
export async function* findInRole(
  parts: InspectionParts,
  names: AgentNames,
  kinds: readonly string[],
  role: string,
  where: unknown = {},
  options: RoleFindOptions = {},
): AsyncGenerator<RoleMatch, void, void> {
  checkOptions(options, RULES);
  const { orderBy, after } = options;
  if (after !== undefined && orderBy === undefined)
    throw new InvalidOptionError("orderBy", orderBy, "a field, because after needs an order");
  const conditions = parseWhere(where);
  const fields = conditions.map(({ field }) => field);
  if (orderBy !== undefined) fields.push(checkedField("orderBy", orderBy));
  const query = { verb: "search-states", role, conditions, fields } as const;
  const list = new MatchList(options);
  const replies = await Promise.all(
    sectorsByWorker(parts).map((sectors) =>
      search(parts, names, { ...query, sectors, from: 0 }, list, options),
    ),
  );
  checkNames(replies.flat(), kinds, role, fields);
  for (const match of list.finish()) yield match;
}

/** The sectors of each local worker. Those on other nodes are asked one by one, because their workers are not known here. */
function sectorsByWorker({ thread: { view } }: InspectionParts): IndexRange[] {
  const threadOf = (sector: number): number => view.placement[coordinatorOf(view.topology, sector)];
  const ranges: IndexRange[] = [];
  for (let sector = 0; sector < view.topology.sectors; sector++) {
    const continues =
      sector > 0 && threadOf(sector) !== 0 && threadOf(sector) === threadOf(sector - 1);
    const from = continues ? (ranges.pop() as IndexRange).from : sector;
    ranges.push({ from, to: sector + 1 });
  }
  return ranges;
}

/** Asks one worker for slices, until it has no more, or the list is full and every field was seen. Returns the rest of its replies. */
async function search(
  parts: InspectionParts,
  names: AgentNames,
  query: SearchRequest,
  list: MatchList,
  options: RoleFindOptions,
): Promise<Seen[]> {
  const replies: Seen[] = [];
  const unseen = new Set(query.fields);
  for (let from: number | undefined = query.from; from !== undefined;) {
    const conditions = [...query.conditions, ...list.conditions];
    const reply = await askForSlice(parts, { ...query, conditions, from }, options);
    if (reply.isUnsettled) {
      // The sectors may now be on different nodes.
      const rest = eachSector({ ...query, from }).map((one) =>
        search(parts, names, one, list, options),
      );
      return [...replies, ...(await Promise.all(rest)).flat()];
    }
    const { matches, ...seen } = reply;
    list.add(matches.map((match) => namedHere(names, match)));
    replies.push(seen);
    for (const field of reply.present) unseen.delete(field);
    from = list.isFull && unseen.size === 0 ? undefined : reply.next;
  }
  return replies;
}

function eachSector(request: SearchRequest): SearchRequest[] {
  const { from, to } = request.sectors;
  return Array.from({ length: to - from }, (_, nth) => ({
    ...request,
    sectors: { from: from + nth, to: from + nth + 1 },
  }));
}

/** Waits for a single sector to settle, within the timeout. Rejects with MESH_NO_ANSWER. */
async function askForSlice(
  { thread, requests, later }: InspectionParts,
  request: SearchRequest,
  { timeoutMs = REQUEST_MS, signal }: RoleFindOptions,
): Promise<SearchReply> {
  const { clock } = thread.ports;
  const { from, to } = request.sectors;
  const target = coordinatorOf(thread.view.topology, from);
  const endMs = clock.nowMs() + timeoutMs;
  for (let leftMs = timeoutMs; leftMs > 0; leftMs = endMs - clock.nowMs()) {
    signal?.throwIfAborted();
    const reply = (await requests.ask(target, request, leftMs)) as SearchReply | undefined;
    if (reply === undefined) break;
    if (!reply.isUnsettled || to - from > 1) return reply;
    await pauseOn(later, RETRY_MS);
  }
  throw new MeshError(
    "MESH_NO_ANSWER",
    `the worker of ${sectorAddress(from)} did not search its agents within ${timeoutMs} ms; retry when it is back`,
  );
}

function namedHere(names: AgentNames, match: RoleMatch): RoleMatch {
  const { address, childOf } = match;
  return childOf === undefined
    ? match
    : { ...match, address: names.addressOfChild(address, childOf) };
}

/** A misspelt role or field would otherwise look like a query without matches. */
function checkNames(
  replies: readonly Seen[],
  kinds: readonly string[],
  role: string,
  fields: readonly string[],
): void {
  if (replies.every(({ roles }) => roles !== undefined)) {
    const known = [...new Set([...(replies[0].roles ?? []), ...kinds])].join(", ");
    throw new MeshError(
      "MESH_UNKNOWN_KIND",
      `find: there is no role or kind ${JSON.stringify(role)}; this mesh has ${known || "none"}`,
    );
  }
  const example = replies.find((reply) => reply.example !== undefined)?.example;
  const unknown = fields.find((field) => !replies.some(({ present }) => present.includes(field)));
  if (example === undefined || unknown === undefined) return;
  const known = example.length === 0 ? "" : `; one has ${example.join(", ")}`;
  throw new InvalidOptionError("field", undefined, {
    problem:
      `no ${role} has a number, text, boolean or date named ${JSON.stringify(unknown)}${known}. ` +
      "Write a nested field as a.b, and give an optional one the value null in init",
  });
}

/** `mesh.find` for a role, on main: has each worker search its states, and merges what they find. */
import { REQUEST_MS } from "../../actors/messaging/control-sender.ts";
import type { SearchReply, SearchRequest } from "../../actors/thread/control-requests.ts";
import { InvalidOptionError, MeshError } from "../../api/actor/errors.ts";
import type { RoleFindOptions, RoleMatch } from "../../api/mesh/role-queries.ts";
import { checkOptions } from "../../client/options.ts";
import { sectorAddress } from "../../coordination/topology/address.ts";
import type { IndexRange } from "../../coordination/topology/placement.ts";
import { coordinatorOf } from "../../coordination/topology/topology.ts";
import { parseWhere } from "../../named/queries/conditions.ts";
import { checkedField } from "../../named/queries/fields.ts";
import { FIND_RULES } from "../../named/queries/finder.ts";
import { positionOf } from "../../named/queries/index-scan.ts";
import type { Scalar } from "../../named/stores/ordered-keys.ts";
import type { InspectionParts } from "./parts.ts";

const { user: _user, partial: _partial, ...SHARED_RULES } = FIND_RULES;
const RULES: typeof FIND_RULES = {
  ...SHARED_RULES,
  after: ["a match of the previous page", (value) => typeof Object(value).address === "string"],
};

/** See `RoleQueries.find`. `kinds` are the names that an error offers besides the roles. */
export async function* findInRole(
  parts: InspectionParts,
  kinds: readonly string[],
  role: string,
  where: unknown = {},
  options: RoleFindOptions = {},
): AsyncGenerator<RoleMatch, void, void> {
  checkOptions(options, RULES);
  const { orderBy, after, limit = Number.POSITIVE_INFINITY } = options;
  if (after !== undefined && orderBy === undefined)
    throw new InvalidOptionError("orderBy", orderBy, "a field, because after needs an order");
  const conditions = parseWhere(where);
  const fields = conditions.map(({ field }) => field);
  if (orderBy !== undefined) fields.push(checkedField("orderBy", orderBy));
  const query = { verb: "search-states", role, conditions, fields } as const;
  const most = orderBy === undefined ? limit : Number.POSITIVE_INFINITY;
  const replies = await Promise.all(
    sectorsByWorker(parts).map((sectors) => search(parts, { ...query, sectors }, most, options)),
  );
  checkNames(replies.flat(), kinds, role, fields);
  const matches = replies.flat().flatMap((reply) => reply.matches);
  yield* (orderBy === undefined ? matches : inOrder(matches, orderBy, options)).slice(0, limit);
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

/** Asks one worker for slices, until it has no more, or has found `most` matches and every field. */
async function search(
  { thread, requests }: InspectionParts,
  query: Omit<SearchRequest, "from">,
  most: number,
  { timeoutMs = REQUEST_MS, signal }: RoleFindOptions,
): Promise<SearchReply[]> {
  const target = coordinatorOf(thread.view.topology, query.sectors.from);
  const replies: SearchReply[] = [];
  const unseen = new Set(query.fields);
  let count = 0;
  for (let from: number | undefined = 0; from !== undefined;) {
    signal?.throwIfAborted();
    const reply = (await requests.ask(target, { ...query, from }, timeoutMs)) as
      | SearchReply
      | undefined;
    if (reply === undefined)
      throw new MeshError(
        "MESH_NO_ANSWER",
        `the worker of ${sectorAddress(query.sectors.from)} did not search its agents within ${timeoutMs} ms; retry when it is back`,
      );
    replies.push(reply);
    count += reply.matches.length;
    for (const field of reply.present) unseen.delete(field);
    from = count >= most && unseen.size === 0 ? undefined : reply.next;
  }
  return replies;
}

/** A misspelt role or field would otherwise look like a query without matches. */
function checkNames(
  replies: readonly SearchReply[],
  kinds: readonly string[],
  role: string,
  fields: readonly string[],
): void {
  if (replies.every(({ roles }) => roles !== undefined)) {
    const known = [...new Set([...(replies[0].roles ?? []), ...kinds])].join(", ");
    throw new InvalidOptionError(
      "role",
      role,
      `a role or a kind (${known || "this mesh has none"})`,
    );
  }
  const example = replies.find((reply) => reply.example !== undefined)?.example;
  const unknown = fields.find((field) => !replies.some(({ present }) => present.includes(field)));
  if (example === undefined || unknown === undefined) return;
  throw new InvalidOptionError(
    "field",
    unknown,
    `a number, text, boolean or date in the state of some ${role} (${example.join(", ") || "such as a.b"}); ` +
      "give an optional field the value null in init",
  );
}

/** The matches beyond `after`, sorted. One whose field cannot be compared has no place in that order. */
function inOrder(
  matches: readonly RoleMatch[],
  orderBy: string,
  { reverse = false, after }: RoleFindOptions,
): RoleMatch[] {
  const positionIn = ({ address, fields }: RoleMatch): string =>
    positionOf(
      { key: address, fields: { [orderBy]: (fields?.[orderBy] ?? null) as Scalar } },
      orderBy,
    );
  const start = after && positionIn(after);
  return matches
    .filter(({ fields }) => Object.hasOwn(fields, orderBy))
    .map((match) => [positionIn(match), match] as const)
    .filter(([at]) => start === undefined || (reverse ? at < start : at > start))
    .sort(([a], [b]) => (a < b === reverse ? 1 : -1))
    .map(([, match]) => match);
}

/** Finds the named agents that are called most, and those that are largest. */

import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type { NamedAgents, RankedAgent } from "../../../base/api/named/named-agents.ts";
import { outlineIn } from "../calls/stubs.ts";
import type { MainParts } from "../main.ts";
import { type AgentSize, RESERVED_PREFIX } from "../stores/store.ts";

const MAX_LIMIT = 1000;
/** Agents whose sizes are read in one request to the store. Other requests to the store wait for that request. */
const PAGE = 512;
/** How long the sizes of a scan are reused, ms. */
const REUSE_MS = 30_000;

/** Implements `NamedAgents.ranking`. `flush` writes this node's agents to the store. */
export function agentRanking(
  { main, store, table, kinds }: MainParts,
  flush: () => Promise<void>,
): NamedAgents["ranking"] {
  const { view, ports } = main.thread;
  let scan: { readonly sizes: Promise<AgentSize[]>; untilMs: number } | undefined;

  /** The largest agents of each kind. */
  async function scanSizes(): Promise<AgentSize[]> {
    await flush();
    const all: AgentSize[] = [];
    for (const kind of Object.keys(await store.counts())) {
      if (kind.startsWith(RESERVED_PREFIX)) continue;
      let largest: AgentSize[] = [];
      let page = await store.sizes(kind, undefined, PAGE);
      for (; page.length > 0; page = await store.sizes(kind, page.at(-1)?.name, PAGE))
        largest = [...largest, ...page].sort(bySize).slice(0, MAX_LIMIT);
      all.push(...largest);
    }
    return all.sort(bySize);
  }

  function sizes(): Promise<AgentSize[]> {
    if (scan !== undefined && ports.clock.nowMs() < scan.untilMs) return scan.sizes;
    const next = { sizes: scanSizes(), untilMs: Number.POSITIVE_INFINITY };
    next.sizes.then(
      () => (next.untilMs = ports.clock.nowMs() + REUSE_MS),
      () => (next.untilMs = 0),
    );
    scan = next;
    return next.sizes;
  }

  function callsAt(row: number): number {
    return table.ownCount(row, view.registry.handled[row]);
  }

  function countsAt(row: number): Pick<RankedAgent, "calls" | "errors"> {
    return row < 0 ? {} : { calls: callsAt(row), errors: view.registry.failed[row] };
  }

  return async function ranking(query) {
    const { by, kind, limit = 20 } = knownOptions("options", query, ["by", "kind", "limit"]);
    if (by !== "calls" && by !== "size") throw new InvalidOptionError("by", by, "calls or size");
    if (!Number.isInteger(limit) || limit < 1 || limit > MAX_LIMIT)
      throw new InvalidOptionError("limit", limit, `a whole number from 1 to ${MAX_LIMIT}`);
    const outlines = kind === undefined ? kinds() : [outlineIn(kinds(), kind)];
    if (by === "size")
      return (await sizes())
        .filter(({ name }) => kind === undefined || kindOfName(name) === kind)
        .slice(0, limit)
        .map((size) => ({ ...size, ...countsAt(table.rowOf(size.name)) }));
    return outlines
      .flatMap(({ name }) => table.rowsOfKind(name) ?? [])
      .map((row) => ({ row, calls: callsAt(row) }))
      .sort((a, b) => b.calls - a.calls)
      .slice(0, limit)
      .flatMap(({ row }) => {
        const name = table.nameOf(row);
        return name === undefined ? [] : { name, ...countsAt(row) };
      });
  };
}

function bySize(a: AgentSize, b: AgentSize): number {
  return b.bytes - a.bytes;
}

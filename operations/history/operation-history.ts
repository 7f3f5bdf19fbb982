import { datedOperationTrace } from "../../actors/inspection/dated-traces.ts";
import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import { isName, nameMember, rowAddressOf, rowIn } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { checkWholeNumber, MeshError } from "../../base/api/actor/errors.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import type { OperationTrace, Traces } from "../../base/api/services/trace-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { PlaceDepartures } from "../../base/coordination/registry/place-departures.ts";
import {
  countEarlier,
  type EarlierOutcomes,
  type Gather,
  type GatherEnd,
  strategyOf,
} from "../orchestrator/gather.ts";
import type { ScatterGather } from "../orchestrator/scatter-gather.ts";
import { selectRange } from "../orchestrator/selection.ts";
import { isWaiting } from "../orchestrator/waiting.ts";
import { type ShareRecord, slowestPaths, type TierRecord, tiersOf } from "./operation-tiers.ts";

/** Ended operations that are kept. */
const MAX_ENDED = 60;
/** Limit on the bytes of per-agent rows. Beyond it, the oldest operations keep only their sectors' times. */
export const MAX_ROW_BYTES: number = 16 * 1_048_576;
/** Default and maximum number of paths in a trace. */
const PATHS = 20;
export const MAX_PATHS = 10_000;

/** The alias for the newest operation that does not only wait for a distant T. */
const LAST = "last";

/** A running or ended operation. */
interface Remembered extends TierRecord, Pick<OperationTrace, "verb" | "strategy" | "state"> {
  readonly id: string;
  /** Another node began it. */
  readonly isPart: boolean;
  /** Agents that were selected and are in no share. */
  readonly leftOut: number;
  readonly earlier: EarlierOutcomes | undefined;
  readonly gateMs: number | undefined;
  readonly endedMs: number | undefined;
}

/** Keeps the traces of running and recently ended operations, and returns their reader. */
export function operationHistory(
  { view, departures }: Pick<ThreadContext, "view" | "departures">,
  gathers: ScatterGather,
  clock: Clock,
): Traces["operation"] {
  /** Oldest first. */
  const recent: Remembered[] = [];

  /** The newest attempt with this id, which retries share. Prefers a whole operation to a part. */
  function find(operationId: string): Remembered {
    const isMeant = (id: string): boolean => operationId === LAST || id === operationId;
    const open = gathers.all.filter(
      (gather) => operationId !== LAST || !isWaiting(gather, clock.nowMs()),
    );
    for (const isPart of [false, true]) {
      const out = open.findLast(
        ({ plan }) => isMeant(operationIdOf(plan.facts)) && (plan.isPart === true) === isPart,
      );
      if (out !== undefined) return remember(out, "running", undefined);
      const ended = recent.findLast((one) => isMeant(one.id) && one.isPart === isPart);
      if (ended !== undefined) return ended;
    }
    throw new MeshError(
      "MESH_NOT_TRACED",
      `trace: no record of operation ${operationId}: ` +
        `only running operations and the last ${MAX_ENDED} finished ones are kept`,
    );
  }

  function remember(
    gather: Gather,
    state: Remembered["state"],
    endedMs: number | undefined,
  ): Remembered {
    const { operation, plan, shares } = gather;
    const strategy = strategyOf(plan);
    const { openedMs } = gathers.gateOf(gather);
    return {
      operation,
      id: operationIdOf(plan.facts),
      isPart: plan.isPart === true,
      verb: plan.facts.verb,
      strategy,
      state,
      leftOut: gather.leftOut,
      earlier: plan.earlier,
      createdMs: plan.createdMs,
      arrivalMs: plan.arrivalMs,
      gateMs: strategy === "wave" && openedMs > 0 ? openedMs : undefined,
      endedMs,
      addressOf: addressesAt(departures, gather.departures),
      shares: Array.from(shares.values(), shareRecord),
      // Later operations overwrite the marks of one that has ended.
      marks:
        endedMs === undefined && !isWaiting(gather, clock.nowMs()) ? view.registry.mark : undefined,
    };
  }

  gathers.watch({
    ended(gather: Gather, end: GatherEnd): void {
      if (recent.push(remember(gather, end, clock.nowMs())) > MAX_ENDED) recent.shift();
      let rowBytes = 0;
      for (const { shares } of recent.toReversed()) {
        for (const { rows } of shares) rowBytes += rows?.byteLength ?? 0;
        if (rowBytes > MAX_ROW_BYTES) for (const share of shares) share.rows = undefined;
      }
    },
  });

  return async function trace(operationId, options = {}): Promise<OperationTrace> {
    const { limit = PATHS, within } = options;
    checkWholeNumber("limit", limit, 1, MAX_PATHS);
    const { topology } = view;
    const place = isName(view, within) ? rowAddressOf(view, within) : within;
    const spans = place === undefined ? undefined : selectRange(topology, place);
    const found = find(operationId);
    const { id, verb, strategy, state, createdMs, arrivalMs, gateMs, endedMs } = found;
    const tiers = tiersOf(found, topology);
    const hops = tiers.map(({ hop }) => hop);
    const { paths, total } = slowestPaths(found, tiers, topology, spans, limit);
    return datedOperationTrace(clock, {
      operationId: id,
      ...(found.isPart && { isPart: true as const }),
      verb,
      strategy,
      state,
      createdMs,
      ...(arrivalMs > 0 && { arrivalMs }),
      ...defined({ gateMs, endedMs }),
      selected: hops.reduce(
        (sum, { agents }) => sum + agents,
        found.leftOut + countEarlier(found.earlier),
      ),
      ready: hops.reduce((sum, { ready }) => sum + ready, found.earlier?.ready ?? 0),
      sectors: hops.length,
      clusters: tiers.reduce((sum, { clusters }) => sum + clusters.length, 0),
      agentTimes: found.shares.some(({ rows }) => rows !== undefined),
      total,
      paths: paths.map((path) => ({
        ...path,
        ...nameMember(view, rowIn(view, path.address), createdMs),
      })),
    });
  };
}

/** Apart from its caller, whose scope would keep the operation's payload in memory. */
function addressesAt(departures: PlaceDepartures, count: number): (row: number) => string {
  return (row) => departures.addressAtCount(row, count);
}

/** Copies only the traced fields, so that the share can be collected and its rows dropped later. */
function shareRecord(share: ShareRecord): ShareRecord {
  const { sector, map, maps, rows, takenMs, plannedMs, reportedMs, arrivedMs } = share;
  return { sector, map, maps, rows, takenMs, plannedMs, reportedMs, arrivedMs };
}

import type { Spans } from "../../actors/sending/spans.ts";
import type { AgentPath, ClusterHop, SectorHop } from "../../base/api/services/trace-api.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import type {
  Attributes,
  Context,
  Span,
  SpanStart,
  Telemetry,
} from "../../base/platform/logging/telemetry.ts";
import type { Gather, GatherEnd } from "../orchestrator/gather.ts";
import type { GatherWatcher } from "../orchestrator/gather-ports.ts";
import { slowestPaths, type TierRecord, tiersOf } from "./operation-tiers.ts";

/** Span limits per operation. The slowest agents get spans, and their sectors and clusters take precedence. */
export const MAX_AGENT_SPANS = 1_000;
export const MAX_SECTOR_SPANS = 1_000;
export const MAX_CLUSTER_SPANS = 2_000;

/** An open span, as the parent of further spans. */
interface Tier {
  readonly span: Span;
  readonly context: Context;
  readonly endMs: number;
}

/**
 * Spans of operations: orchestrator ─▶ sector ─▶ cluster ─▶ agent. Main creates all of them; the lower tiers are
 * created after the operation ends, from the times that its sectors reported. So only main needs an SDK, workers do no
 * tracing work, and the trace includes the work of a worker that has since died.
 */
export function operationSpans(spans: Spans, topology: Topology): GatherWatcher {
  /** Trace contexts of running, recorded operations, by number. */
  const running = new Map<number, Context>();
  return {
    began({ operation, plan: { call } }: Gather): void {
      const context = spans.telemetry?.active();
      if (context === undefined) return;
      running.set(operation, context);
      if (call !== undefined)
        spans.telemetry?.annotate({ "mesh.kind": call.kind, "mesh.action": call.action });
    },

    ended({ operation, plan, shares }: Gather, end: GatherEnd): void {
      const context = running.get(operation);
      if (context === undefined || spans.telemetry === undefined) return;
      running.delete(operation);
      const { createdMs, arrivalMs, call } = plan;
      const record = { operation, createdMs, arrivalMs, shares: [...shares.values()] };
      const describe = (address: string): Attributes | undefined =>
        call && {
          ...spans.attributesOf(indexOfAddress(topology, address)),
          "mesh.action": call.action,
        };
      addTierSpans(spans.telemetry, record, topology, describe, context, end);
    },
  };
}

/** Adds the spans of one operation below that of the orchestrator. `describe` gives a named agent's further attributes. */
function addTierSpans(
  telemetry: Telemetry,
  record: TierRecord,
  topology: Topology,
  describe: (address: string) => Attributes | undefined,
  parent: Context,
  end: GatherEnd,
): void {
  const sectors = new Map<string, Tier>();
  const clusters = new Map<string, Tier>();
  /** By cluster: the earliest send to one of its agents that get a span. */
  const firstSentMs = new Map<string, number>();

  function sectorSpan(hop: SectorHop): Tier {
    const known = sectors.get(hop.address);
    if (known !== undefined) return known;
    const { takenMs = record.createdMs, plannedMs, reportedMs, arrivedMs } = hop;
    const endMs = arrivedMs ?? takenMs;
    const tier = open(spanOf("mesh sector", hop, takenMs), parent, endMs);
    telemetry.event(tier.span, "leads have their parts", plannedMs);
    telemetry.event(tier.span, "reported", reportedMs);
    if (arrivedMs === undefined) telemetry.failed(tier.span, `no final report: ${end}`);
    sectors.set(hop.address, tier);
    return tier;
  }

  function clusterSpan(hop: ClusterHop, above: SectorHop, sector: Tier): Tier {
    const known = clusters.get(hop.address);
    if (known !== undefined) return known;
    const plannedMs = above.plannedMs ?? above.takenMs ?? record.createdMs;
    // A sector can send to its first clusters before it has planned the last.
    const startMs = Math.min(plannedMs, firstSentMs.get(hop.address) ?? plannedMs);
    const endMs = Math.max(startMs, hop.actedMs ?? hop.foldedMs ?? sector.endMs);
    const tier = open(spanOf("mesh cluster", hop, startMs), sector.context, endMs);
    telemetry.event(tier.span, "last answer", hop.foldedMs);
    clusters.set(hop.address, tier);
    return tier;
  }

  function addAgentSpan(path: AgentPath): void {
    const { address, outcome, plannedMs, readyMs, actedMs } = path;
    const sector = sectorSpan(path.sector);
    const cluster = clusterSpan(path.cluster, path.sector, sector);
    const startMs = path.sentMs ?? path.sector.plannedMs ?? record.createdMs;
    const endMs = Math.max(startMs, actedMs ?? readyMs ?? sector.endMs);
    const attributes = { "mesh.address": address, "mesh.outcome": outcome, ...describe(address) };
    const { span } = open({ name: "mesh agent", attributes, startMs }, cluster.context, endMs);
    if (plannedMs !== undefined) span.setAttribute("mesh.send_error_ms", startMs - plannedMs);
    telemetry.event(span, "ready", readyMs);
    if (outcome === "failed" || outcome === "transit") telemetry.failed(span, outcome);
    telemetry.end(span, endMs);
  }

  function open(start: SpanStart, above: Context, endMs: number): Tier {
    const span = telemetry.begin(start, above);
    return { span, context: telemetry.contextWith(span, above), endMs };
  }

  const tiers = tiersOf(record, topology);
  const { paths } = slowestPaths(record, tiers, topology, undefined, MAX_AGENT_SPANS);
  for (const { cluster, sentMs } of paths) {
    if (sentMs === undefined) continue;
    firstSentMs.set(cluster.address, Math.min(sentMs, firstSentMs.get(cluster.address) ?? sentMs));
  }
  for (const path of paths) addAgentSpan(path);
  for (const { hop, clusters: below } of tiers) {
    if (!sectors.has(hop.address) && sectors.size >= MAX_SECTOR_SPANS) continue;
    const sector = sectorSpan(hop);
    for (const cluster of below)
      if (clusters.size < MAX_CLUSTER_SPANS) clusterSpan(cluster, hop, sector);
  }
  for (const { span, endMs } of [...clusters.values(), ...sectors.values()])
    telemetry.end(span, endMs);
}

function spanOf(name: string, { address, agents, ready }: ClusterHop, startMs: number): SpanStart {
  const attributes = { "mesh.address": address, "mesh.agents": agents, "mesh.ready": ready };
  return { name, attributes, startMs };
}

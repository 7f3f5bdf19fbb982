import type { AgentPath, ClusterHop, SectorHop } from "../../../api/services/trace-api.ts";
import { indexOfAddress } from "../../../coordination/topology/address.ts";
import type { Topology } from "../../../coordination/topology/topology.ts";
import type { Attributes, Context, Span, Telemetry } from "../../../platform/logging/telemetry.ts";
import type { Spans } from "../../sending/spans.ts";
import type { Gather, GatherEnd } from "../orchestrator/gather.ts";
import type { GatherWatcher } from "../orchestrator/scatter-gather.ts";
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
export class OperationSpans implements GatherWatcher {
  readonly #spans: Spans;
  readonly #topology: Topology;
  /** Trace contexts of running, recorded operations, by number. */
  readonly #running = new Map<number, Context>();

  constructor(spans: Spans, topology: Topology) {
    this.#spans = spans;
    this.#topology = topology;
  }

  began({ operation, plan: { call } }: Gather): void {
    const context = this.#spans.telemetry?.active();
    if (context === undefined) return;
    this.#running.set(operation, context);
    if (call !== undefined)
      this.#spans.telemetry?.annotate({ "mesh.kind": call.kind, "mesh.action": call.action });
  }

  ended(gather: Gather, end: GatherEnd): void {
    const context = this.#running.get(gather.operation);
    const { telemetry } = this.#spans;
    if (context === undefined || telemetry === undefined) return;
    this.#running.delete(gather.operation);
    const { operation, plan, shares } = gather;
    const { createdMs, arrivalMs, call } = plan;
    const record = { operation, createdMs, arrivalMs, shares: [...shares.values()] };
    const describe = (address: string): Attributes | undefined =>
      call && {
        ...this.#spans.attributesOf(indexOfAddress(this.#topology, address)),
        "mesh.action": call.action,
      };
    new TierSpans(telemetry, record, this.#topology, describe).add(context, end);
  }
}

/** The spans of one operation below that of the orchestrator. */
class TierSpans {
  readonly #telemetry: Telemetry;
  readonly #record: TierRecord;
  readonly #topology: Topology;
  /** Further attributes of a named agent. */
  readonly #describe: (address: string) => Attributes | undefined;
  readonly #sectors = new Map<string, Tier>();
  readonly #clusters = new Map<string, Tier>();

  constructor(
    telemetry: Telemetry,
    record: TierRecord,
    topology: Topology,
    describe: (address: string) => Attributes | undefined,
  ) {
    this.#describe = describe;
    this.#telemetry = telemetry;
    this.#record = record;
    this.#topology = topology;
  }

  add(parent: Context, end: GatherEnd): void {
    const tiers = tiersOf(this.#record, this.#topology);
    const { paths } = slowestPaths(this.#record, tiers, this.#topology, undefined, MAX_AGENT_SPANS);
    for (const path of paths) this.#agent(path, parent, end);
    for (const { hop, clusters } of tiers) {
      if (!this.#sectors.has(hop.address) && this.#sectors.size >= MAX_SECTOR_SPANS) continue;
      const sector = this.#sector(hop, parent, end);
      for (const cluster of clusters)
        if (this.#clusters.size < MAX_CLUSTER_SPANS) this.#cluster(cluster, hop, sector);
    }
    for (const { span, endMs } of [...this.#clusters.values(), ...this.#sectors.values()])
      this.#telemetry.end(span, endMs);
  }

  #sector(hop: SectorHop, parent: Context, end: GatherEnd): Tier {
    const known = this.#sectors.get(hop.address);
    if (known !== undefined) return known;
    const { takenMs = this.#record.createdMs, plannedMs, reportedMs, arrivedMs } = hop;
    const endMs = arrivedMs ?? takenMs;
    const tier = this.#open("mesh sector", attributesOf(hop), takenMs, parent, endMs);
    this.#telemetry.event(tier.span, "leads have their parts", plannedMs);
    this.#telemetry.event(tier.span, "reported", reportedMs);
    if (arrivedMs === undefined) this.#telemetry.failed(tier.span, `no final report: ${end}`);
    this.#sectors.set(hop.address, tier);
    return tier;
  }

  #cluster(hop: ClusterHop, above: SectorHop, sector: Tier): Tier {
    const known = this.#clusters.get(hop.address);
    if (known !== undefined) return known;
    const startMs = above.plannedMs ?? above.takenMs ?? this.#record.createdMs;
    const endMs = Math.max(startMs, hop.actedMs ?? hop.foldedMs ?? sector.endMs);
    const tier = this.#open("mesh cluster", attributesOf(hop), startMs, sector.context, endMs);
    this.#telemetry.event(tier.span, "last answer", hop.foldedMs);
    this.#clusters.set(hop.address, tier);
    return tier;
  }

  #agent(path: AgentPath, parent: Context, end: GatherEnd): void {
    const { address, outcome, plannedMs, readyMs, actedMs } = path;
    const sector = this.#sector(path.sector, parent, end);
    const cluster = this.#cluster(path.cluster, path.sector, sector);
    const startMs = path.sentMs ?? path.sector.plannedMs ?? this.#record.createdMs;
    const endMs = Math.max(startMs, actedMs ?? readyMs ?? sector.endMs);
    const attributes = {
      "mesh.address": address,
      "mesh.outcome": outcome,
      ...this.#describe(address),
    };
    const { span } = this.#open("mesh agent", attributes, startMs, cluster.context, endMs);
    if (plannedMs !== undefined) span.setAttribute("mesh.send_error_ms", startMs - plannedMs);
    this.#telemetry.event(span, "ready", readyMs);
    if (outcome === "failed" || outcome === "transit") this.#telemetry.failed(span, outcome);
    this.#telemetry.end(span, endMs);
  }

  #open(
    name: string,
    attributes: Attributes,
    startMs: number,
    parent: Context,
    endMs: number,
  ): Tier {
    const span = this.#telemetry.begin({ name, attributes, startMs }, parent);
    return { span, context: this.#telemetry.contextWith(span, parent), endMs };
  }
}

function attributesOf({ address, agents, ready }: ClusterHop): Attributes {
  return { "mesh.address": address, "mesh.agents": agents, "mesh.ready": ready };
}

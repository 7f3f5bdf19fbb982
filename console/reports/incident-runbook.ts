/**
 * The runbook for an unresponsive sector. It only reads and proposes commands. Each step reads fresh state, so it sees
 * the effects of the steps before.
 *
 *   1 is it the sector or the path to it?   2 its coordinator   3 its clusters, one by one
 *   4 is the whole sector failing?          5 follow-up
 *
 * A deliberately frozen sector is not a failure, so the runbook reports the freeze and ends.
 */

import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { Frozen } from "../../api/services/freeze-api.ts";
import type { Why } from "../../api/services/why-api.ts";
import {
  clusterFails,
  isWidespread,
  SILENT_MS,
} from "../../coordination/safeguards/failing-parts.ts";
import { workersOf } from "../command/blast-radius.ts";
import type { Step } from "../operator/step-digest.ts";
import { formatDuration, formatNumber, formatShare, HOUR_MS } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import { circuitLine, circuitsAt, frozenAt, frozenLine } from "./barriers.ts";
import { byFrequency } from "./place-report.ts";

/** A command that the runbook recommends. */
export interface Proposal extends Step {
  readonly why: string;
  /** True if only a person may run it, because it depends on facts that the mesh cannot see. */
  readonly person: boolean;
}

/** What a step found. */
export interface Finding {
  readonly step: string;
  readonly state: "ok" | "attention" | "critical";
  readonly found: readonly string[];
  readonly proposals?: readonly Proposal[];
  readonly decide?: readonly string[];
}

const REACHED = "1 Is the sector unresponsive?";
/** Maximum clusters handled in one run. */
const MAX_CLUSTERS = 10;
const MAX_CAUSES = 3;

/**
 * Runs the runbook for the sector `target`. Throws UnknownActorError if it does not exist.
 *
 * An agent is silent after 30 s without a report. A cluster is failing when it is silent or under 80% active, and a
 * sector when over half of its clusters are. With `--yes`, a failing cluster is isolated and then recovered, and a
 * blocked worker is healed. A failing sector is only isolated, because its cause is unknown.
 */
export async function* walkRunbook(
  mesh: Mesh,
  target: string,
  nowMs: () => number,
): AsyncGenerator<Finding> {
  const walk = new Walk(mesh, target, nowMs);
  const standing = walk.standing();
  if (standing !== undefined) {
    yield standing;
    return;
  }
  yield await walk.verify();
  yield await walk.coordinator();
  yield walk.clusters();
  yield walk.whole();
  yield walk.afterwards();
}

interface ClusterState {
  readonly address: string;
  readonly active: number;
  readonly total: number;
  readonly silentMs: number;
  readonly fails: boolean;
}

class Walk {
  readonly #mesh: Mesh;
  readonly #target: string;
  /** ms since the epoch. */
  readonly #nowMs: () => number;
  #worker = "";
  #answers = true;
  /** Whether anything was wrong at the beginning. */
  #wasUnhealthy = false;

  constructor(mesh: Mesh, target: string, nowMs: () => number) {
    this.#mesh = mesh;
    this.#target = target;
    this.#nowMs = nowMs;
    // Throws early for a sector that does not exist.
    mesh.clusters(target);
  }

  /** The finding for a wholly frozen sector; undefined if it is not frozen. */
  standing(): Finding | undefined {
    const frozen = frozenAt(this.#mesh, this.#target).filter(
      ({ scope }) => scope === "all" || scope === this.#target,
    );
    if (frozen.length === 0) return undefined;
    const proposals = frozen.map(thawOf);
    return { step: REACHED, state: "attention", found: frozen.map(frozenLine), proposals };
  }

  /** Probes the sector in two ways: asks its worker, and reads what its agents last wrote to shared memory. */
  async verify(): Promise<Finding> {
    const target = this.#target;
    const { worker } = await this.#mesh.inspect(target);
    const why = await this.#probe(worker);
    this.#worker = worker;
    this.#answers = why.workerAnswers;
    const { active, total } = this.#agents();
    const silentMs = this.#silentMs();
    const found = [
      this.#answers ? `${worker} answers` : `${worker} does NOT answer`,
      `${formatNumber(active)} of ${formatNumber(total)} agents active (${formatShare(active, total)})`,
      `its coordinator reported ${agoOf(silentMs)}`,
    ];
    if (why.blockedBy !== undefined) {
      const { address, sinceMs } = why.blockedBy;
      found.push(`${worker} is blocked by ${shownAddress(address)} for ${formatDuration(sinceMs)}`);
    }
    const isSilent = silentMs > SILENT_MS;
    this.#wasUnhealthy = !this.#answers || isSilent || active < total;
    if (this.#answers && !isSilent && active < total)
      found.push("the sector is reachable: individual agents in it are failing");
    if (this.#answers && isSilent)
      found.push("its worker answers, but its coordinator does not report");
    const frozen = frozenAt(this.#mesh, this.#target);
    const circuits = circuitsAt(this.#mesh, this.#target);
    found.push(...frozen.map(frozenLine), ...circuits.map(circuitLine));
    const isWhole = active === total && frozen.length === 0 && circuits.length === 0;
    const state = !this.#answers || isSilent ? "critical" : isWhole ? "ok" : "attention";
    const decide = circuits.map(
      ({ target: address }) => `whether its cause is gone: circuits reset ${address}`,
    );
    return { step: REACHED, state, found, proposals: frozen.map(thawOf), decide };
  }

  /** A sector of named agents may have no agent to ask; its worker's state then has to do. */
  async #probe(worker: string): Promise<Pick<Why, "workerAnswers" | "blockedBy">> {
    const mesh = this.#mesh;
    if (mesh.named === undefined) return mesh.why(`${this.#target}/cluster-1/agent-1`);
    const [first] = mesh.agents({ within: this.#target, limit: 1 });
    if (first !== undefined) return mesh.why(first.agentId);
    const { workers, nodes } = mesh.status();
    const { state, current } = workersOf(workers, nodes).find(({ name }) => name === worker) ?? {};
    const workerAnswers = state === "running" || state === "parked" || state === "frozen";
    return { workerAnswers, ...(!workerAnswers && current && { blockedBy: current }) };
  }

  async coordinator(): Promise<Finding> {
    const step = "2 Its coordinator";
    const target = this.#target;
    const silentMs = this.#silentMs();
    const { coordinator, worker } = await this.#mesh.inspect(target);
    if (coordinator === undefined) {
      const found = [
        `${worker} does not answer: other nodes take its sectors when its lease expires`,
      ];
      return { step, state: "critical", found, decide: [`what is blocking ${worker}`] };
    }
    const { heldBy, home, backup } = coordinator;
    const found = [`${heldBy} coordinates it; its home is ${home}, its backup ${backup}`];
    const works = this.#answers && silentMs <= SILENT_MS;
    if (works && heldBy === home) return { step, state: "ok", found };
    if (works) {
      found.push("the backup has taken over");
      const proposals = [this.#recovery(target, "its home worker coordinates it again")];
      return { step, state: "attention", found, proposals };
    }
    found.push(`silent for ${formatDuration(silentMs)}`);
    const proposals = [
      this.#answers
        ? this.#recovery(target, "its coordinator is restarted")
        : this.#recovery(this.#worker, "a successor takes over its agents, leads and messages"),
    ];
    const decide = [
      `what blocked the original: inspect ${target}, why on the agent that blocks its worker`,
    ];
    return { step, state: "critical", found, proposals, decide };
  }

  clusters(): Finding {
    const step = "3 Its clusters, one by one";
    const clusters = this.#clusters();
    const failing = clusters.filter(({ fails }) => fails);
    const found = failing
      .slice(0, MAX_CLUSTERS)
      .map(
        ({ address, active, total, silentMs }) =>
          `${address}: ${formatNumber(active)} of ${formatNumber(total)} active, reported ${agoOf(silentMs)}`,
      );
    if (failing.length === 0) {
      const all = `${formatNumber(clusters.length)} clusters are working`;
      return { step, state: "ok", found: [all] };
    }
    if (isWidespread(failing.length, clusters.length)) {
      found.push("too many to handle one by one: see step 4");
      return { step, state: "critical", found };
    }
    const named = failing.slice(0, MAX_CLUSTERS);
    const proposals = named.flatMap(({ address }) => [
      this.#isolation(address, "operations and delegations go to healthy clusters"),
      this.#recovery(address, "its agents are restarted"),
    ]);
    const decide = named.map(
      ({ address }) => `when ${address} is healthy again: circuits reset ${address}`,
    );
    return { step, state: "critical", found, proposals, decide };
  }

  whole(): Finding {
    const step = "4 Does the whole sector fail?";
    const clusters = this.#clusters();
    const failing = clusters.filter(({ fails }) => fails).length;
    const causes = this.#causes();
    const found = [
      `${formatNumber(failing)} of ${formatNumber(clusters.length)} clusters fail`,
      ...causes,
    ];
    if (!isWidespread(failing, clusters.length)) return { step, state: "ok", found };
    const proposals = [
      this.#isolation(this.#target, "traffic leaves the sector until its cause is known"),
      { ...this.#recovery(this.#target, "only when its cause is gone"), person: true },
    ];
    const cause =
      causes.length > 0
        ? "what the errors above have in common"
        : "no error was recorded: look for an external cause";
    const decide = [
      `the common cause (network, a bad configuration, a dependency): ${cause}`,
      `when it is fixed and the sector is healthy: circuits reset ${this.#target}`,
    ];
    return { step, state: "critical", found, proposals, decide };
  }

  afterwards(): Finding {
    const { active, total } = this.#agents();
    const kept = [
      ...frozenAt(this.#mesh, this.#target).map(frozenLine),
      ...circuitsAt(this.#mesh, this.#target).map(circuitLine),
    ];
    const works = active === total && this.#clusters().every(({ fails }) => !fails);
    const isWell = works && kept.length === 0;
    const found = [
      `${formatNumber(active)} of ${formatNumber(total)} agents active now`,
      ...kept,
      isWell ? "the sector is healthy" : "not resolved: run the runbook again in a minute",
    ];
    const decide = this.#wasUnhealthy
      ? [
          "write down what was learned",
          "whether thresholds have to change: heartbeat, watchdog, breakers",
          "whether it has happened before: kpis --by day",
        ]
      : [];
    return { step: "5 Afterwards", state: isWell ? "ok" : "attention", found, decide };
  }

  #agents(): { readonly active: number; readonly total: number } {
    const clusters = this.#mesh.clusters(this.#target);
    return {
      active: clusters.reduce((sum, { activeCount }) => sum + activeCount, 0),
      total: clusters.reduce((sum, { agentCount }) => sum + agentCount, 0),
    };
  }

  #silentMs(): number {
    const sector = this.#mesh.sectors().find(({ sectorId }) => sectorId === this.#target);
    return this.#nowMs() - (sector?.lastUpdatedMs ?? 0);
  }

  #clusters(): readonly ClusterState[] {
    const nowMs = this.#nowMs();
    const frozen = new Set(frozenAt(this.#mesh, this.#target).map(({ scope }) => scope));
    return this.#mesh.clusters(this.#target).map((cluster) => {
      const { clusterId: address, activeCount: active, agentCount: total } = cluster;
      const fails = !frozen.has(address) && clusterFails(cluster, nowMs);
      return { address, active, total, silentMs: nowMs - cluster.lastUpdatedMs, fails };
    });
  }

  /** Errors of the last hour in the sector, the most frequent first. */
  #causes(): readonly string[] {
    const sinceMs = this.#nowMs() - HOUR_MS;
    const errors = this.#mesh
      .incidents()
      .filter(({ atMs, subject }) => atMs >= sinceMs && subject.startsWith(`${this.#target}/`))
      .map(({ error }) => error.split("\n")[0]);
    return byFrequency(errors)
      .slice(0, MAX_CAUSES)
      .map(([error, count]) => `${formatNumber(count)} × ${error.slice(0, 100)}`);
  }

  #isolation(target: string, why: string): Proposal {
    const reason = `incident ${this.#target}`;
    return { command: "circuits", args: { action: "trip", target, reason }, why, person: false };
  }

  #recovery(target: string, why: string): Proposal {
    return { command: "heal", args: { target }, why, person: false };
  }
}

/** Proposes a thaw for a person to run, because the mesh does not know the reason for the freeze. */
function thawOf({ scope }: Frozen): Proposal {
  const args = scope === "all" ? {} : { scope };
  return { command: "thaw", args, why: "once the operator who froze it agrees", person: true };
}

function agoOf(silentMs: number): string {
  return silentMs > 10 * 365 * 24 * HOUR_MS ? "never" : `${formatDuration(silentMs)} ago`;
}

import type { Incident } from "../../base/api/services/incident-api.ts";
import type { Threat, ThreatKind } from "../../base/api/services/threat-api.ts";
import type { SafeguardPorts } from "./safeguard-ports.ts";

/** Maximum threats kept. Beyond it the oldest closed threats are dropped first, then rogue agents. */
const KEPT = 256;
/** Maximum lines of evidence, and of responses, per threat. */
const LINES = 16;

/** The threat log's clock and outputs. */
export interface ThreatLogPorts
  extends Pick<SafeguardPorts, "log" | "nowMs" | "dateMs" | "onIncident"> {
  readonly onThreat: (threat: Threat) => void;
}

/** A detected threat. */
export interface Found {
  readonly kind: ThreatKind;
  readonly subject: string;
  readonly rule?: Threat["rule"];
  readonly evidence: string;
  /** The response to record in an incident; absent when an incident already exists. */
  readonly decision?: Incident["decision"];
}

/** The threat log of a mesh, with one entry per ongoing threat. Every change of state is logged and emitted. */
export class ThreatLog {
  readonly #ports: ThreatLogPorts;
  readonly #threats = new Map<string, Threat>();
  readonly #found: Record<ThreatKind, number> = {
    rogue_agent: 0,
    cluster_compromise: 0,
    sector_compromise: 0,
    orchestrator_compromise: 0,
    denial_of_service: 0,
    timing_attack: 0,
  };
  #serial = 0;

  constructor(ports: ThreatLogPorts) {
    this.#ports = ports;
  }

  get found(): Readonly<Record<ThreatKind, number>> {
    return { ...this.#found };
  }

  /** Newest first. */
  list(): readonly Threat[] {
    return [...this.#threats.values()].reverse();
  }

  get(id: string): Threat | undefined {
    return this.#threats.get(id);
  }

  /** The open threat of this kind and subject. */
  open(kind: ThreatKind, subject: string): Threat | undefined {
    return this.openThreats().find((threat) => threat.kind === kind && threat.subject === subject);
  }

  openThreats(): readonly Threat[] {
    return [...this.#threats.values()].filter(({ state }) => state === "open");
  }

  /** Records a threat, or adds evidence to the matching open one. */
  enter({ kind, subject, rule, evidence, decision }: Found): { threat: Threat; isNew: boolean } {
    const known = this.open(kind, subject);
    if (known !== undefined) {
      const threat = this.#change(known, { evidence: added(known.evidence, evidence) });
      return { threat, isNew: false };
    }
    const detectedMs = this.#ports.dateMs();
    const id = `threat-${++this.#serial}`;
    const threat: Threat = {
      id,
      kind,
      subject,
      ...(rule !== undefined && { rule }),
      detectedMs,
      evidence: [evidence],
      responses: [],
      state: "open",
    };
    this.#found[kind]++;
    this.#threats.set(id, threat);
    this.#forget();
    const facts = { event: "THREAT", id, kind, subject, rule, evidence };
    this.#ports.log.error(facts, `${kind} of ${subject}: ${evidence}`);
    this.#ports.onThreat(threat);
    if (decision !== undefined) {
      const incident = {
        atMs: this.#ports.nowMs(),
        subject,
        error: `${kind}: ${evidence}`,
        decision,
      };
      this.#ports.onIncident({ ...incident, delayMs: 0, escalated: true });
    }
    return { threat, isNew: true };
  }

  /** Restores a threat from another process, keeping its id. */
  adopt(threat: Threat): void {
    this.#serial = Math.max(this.#serial, Number(threat.id.replace("threat-", "")) || 0);
    this.#found[threat.kind]++;
    this.#threats.set(threat.id, threat);
  }

  /** Records a response. `all` marks the response to the threat as complete. */
  respond(id: string, response: string, all: boolean): void {
    const threat = this.#threats.get(id);
    if (threat === undefined) return;
    const responses = added(threat.responses, response);
    const answered = all && threat.answeredMs === undefined && { answeredMs: this.#ports.dateMs() };
    this.#ports.log.warn({ event: "THREAT_ANSWERED", id, response }, `${threat.kind}: ${response}`);
    this.#ports.onThreat(this.#change(threat, { responses, ...answered }));
  }

  /** Closes a threat that a person lifted or that ended on its own. */
  close(threat: Threat, how: Partial<Threat> & Pick<Threat, "state">): Threat {
    const closed = this.#change(threat, how);
    const { id, kind, subject, state, liftedBy, reason } = closed;
    const facts = { event: "THREAT_CLOSED", id, kind, subject, state, by: liftedBy, reason };
    this.#ports.log.warn(facts, `${kind} of ${subject}: ${state}`);
    this.#ports.onThreat(closed);
    return closed;
  }

  #change(threat: Threat, change: Partial<Threat>): Threat {
    const changed = { ...threat, ...change };
    this.#threats.set(threat.id, changed);
    return changed;
  }

  #forget(): void {
    if (this.#threats.size <= KEPT) return;
    const all = [...this.#threats.values()];
    // A threat that freezes the mesh or isolates a part of it can be lifted only while it is kept here.
    const evicted =
      all.find(({ state }) => state !== "open") ??
      all.find(({ kind }) => kind === "rogue_agent") ??
      all[0];
    this.#threats.delete(evicted.id);
  }
}

/** Appends a line. When the list is full it drops one from the middle, keeping the earliest and the latest. */
function added(lines: readonly string[], line: string): readonly string[] {
  if (lines.at(-1) === line) return lines;
  if (lines.length < LINES) return [...lines, line];
  return [...lines.slice(0, LINES / 2), ...lines.slice(LINES / 2 + 1), line];
}

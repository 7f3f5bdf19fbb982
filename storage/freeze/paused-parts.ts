import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import { coordinatorOfName, isName } from "../../actors/thread/addresses.ts";
import { isMember } from "../../actors/thread/census.ts";
import type { Request } from "../../actors/thread/control-requests.ts";
import { MAX_PARTS } from "../../actors/thread/frozen-names.ts";
import type { ThreadView } from "../../actors/thread/memory.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import type { PausedPart } from "../../base/api/mesh/node-api.ts";
import type { Frozen, LateWorker, ThawResult } from "../../base/api/services/freeze-api.ts";
import { isOver } from "../../base/coordination/registry/agent-state.ts";
import { refOf } from "../../base/coordination/registry/child-ref.ts";
import { RouteMark } from "../../base/coordination/routing/routes.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { sectorOf } from "../../base/coordination/topology/topology.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { withDates } from "../../base/platform/dates.ts";
import { type AgentRange, selectRange } from "../../operations/orchestrator/selection.ts";

interface Part extends Frozen {
  /** Empty for a name, whose row may change. */
  readonly ranges: readonly AgentRange[];
}

/** A frozen child, whose row passes to another when it ends. */
interface FrozenChild {
  readonly row: number;
  readonly ref: number;
}

/**
 * Parts of a mesh that are frozen while the rest runs. Each agent has a bit in shared memory that its thread checks
 * before every turn. Messages wait in the mailboxes, and operations are routed around the frozen agents. Main sets
 * the bits of addresses, and the workers those of names: see `actors/thread/frozen-names.ts`.
 */
export class PausedParts {
  readonly #view: ThreadView;
  readonly #requests: ControlSender;
  readonly #clock: Clock;
  readonly #parts = new Map<string, Part>();
  /** By scope. */
  readonly #children = new Map<string, FrozenChild>();

  constructor(view: ThreadView, requests: ControlSender, clock: Clock) {
    this.#view = view;
    this.#requests = requests;
    this.#clock = clock;
  }

  list(): readonly Frozen[] {
    this.#forgetEndedChildren();
    return [...this.#parts.values()].map(({ ranges: _, ...frozen }) =>
      withDates(this.#clock, frozen, "sinceMs"),
    );
  }

  /** The number of distinct agents in all parts, which may overlap. */
  get agents(): number {
    const { registry, placement } = this.#view;
    const paused = this.#pausedRows();
    const inRows = paused.filter(
      (isPaused, row) => isPaused === 1 && placement[row] !== 0 && !isOver(registry.state[row]),
    ).length;
    return inRows + this.#names().filter((name) => !this.#isInRows(name, paused)).length;
  }

  /** The frozen parts, for the nodes that take over the sectors. */
  paused(): readonly PausedPart[] {
    return this.list().map(({ scope, sinceMs, agents }) => ({ subject: scope, sinceMs, agents }));
  }

  /** Keeps frozen the parts that another node had frozen. Call it before their agents start here. */
  inherit(parts: readonly PausedPart[]): void {
    const { routes } = this.#view;
    for (const { subject: scope, sinceMs: dateMs, agents } of parts) {
      const sinceMs = dateMs - wallOffsetMs(this.#clock);
      const ranges = this.#rangesOf(scope);
      this.#parts.set(scope, { scope, sinceMs, agents, late: [], ranges });
      routes.noteAvoiding();
      for (const { from, to } of ranges)
        for (let row = from; row < to; row++) Atomics.or(routes.marks, row, RouteMark.FROZEN);
    }
    this.#view.names?.frozen.publish(this.#names());
  }

  /** Forgets the parts of a sector that is moving to another node. Their marks stay, so they get no turns meanwhile. */
  pass(sector: number): void {
    const { topology } = this.#view;
    for (const scope of this.#parts.keys()) {
      const row = isName(this.#view, scope)
        ? coordinatorOfName(topology, scope)
        : indexOfAddress(topology, scope);
      if (sectorOf(topology, row) === sector) this.#parts.delete(scope);
    }
  }

  /** Freezes a part. Resolves when its agents have no open turns except those that await something. */
  async pause(
    scope: string,
    sinceMs: number,
    timeoutMs: number,
  ): Promise<{ readonly frozen: Frozen; readonly suspended: number }> {
    this.#forgetEndedChildren();
    if (this.#parts.has(scope))
      throw new MeshError("MESH_FROZEN", `freeze: ${scope} is frozen already`);
    if (this.#parts.size >= MAX_PARTS)
      throw new InvalidOptionError("scope", scope, `at most ${MAX_PARTS} parts frozen at once`);
    const ranges = this.#rangesOf(scope);
    const agents = isName(this.#view, scope) ? 1 : this.#count(ranges);
    const part: Part = { scope, sinceMs, agents, late: [], ranges };
    this.#parts.set(scope, part);
    const { topology, registry } = this.#view;
    const row = indexOfAddress(topology, scope);
    if (row >= topology.spawnBase)
      this.#children.set(scope, { row, ref: refOf(topology, registry, row) });
    this.#mark();
    const late: LateWorker[] = [];
    let suspended = 0;
    const asked = this.#requestsFor(part, "pause").map(async ([target, request]) => {
      const reply = await this.#requests.ask(target, request, timeoutMs);
      const worker = `worker-${this.#view.placement[target]}`;
      if (reply === undefined) late.push({ worker, sinceMs: this.#clock.nowMs() - sinceMs });
      else suspended += (reply as { suspended: number }).suspended;
    });
    await Promise.all(asked);
    // It may have been thawed meanwhile, or moved to another node.
    if (late.length > 0 && this.#parts.get(scope) === part)
      this.#parts.set(scope, { ...part, late });
    const { ranges: _, ...frozen } = { ...part, late };
    return { frozen: withDates(this.#clock, frozen, "sinceMs"), suspended };
  }

  /** Thaws a part. `whole` means that the whole mesh is frozen and stays frozen. */
  async thaw(scope: string, timeoutMs: number, whole = false): Promise<ThawResult> {
    const part = this.#parts.get(scope);
    if (part === undefined) {
      // Throws a clearer error for an unknown address.
      this.#rangesOf(scope);
      const names = [...this.#parts.keys()].join(", ");
      const what = names === "" ? "no part of the mesh is frozen" : `frozen parts: ${names}`;
      const how = whole ? " separately, but with the whole mesh: thaw the mesh" : `; ${what}`;
      throw new MeshError("MESH_NOT_FROZEN", `thaw: ${scope} is not frozen${how}`);
    }
    const startMs = this.#clock.nowMs();
    this.#parts.delete(scope);
    this.#children.delete(scope);
    this.#mark();
    const asked = this.#requestsFor(part, "resume").map(([target, request]) =>
      this.#requests.ask(target, request, Math.max(1, timeoutMs)),
    );
    // No need to wait while the whole mesh is frozen: the workers see the change when it resumes.
    if (timeoutMs > 0) await Promise.all(asked);
    // Agents that are also in another frozen part do not resume yet.
    const agents = whole ? 0 : this.#countOutside(part, this.#pausedRows());
    const { sinceMs } = part;
    return { scope, agents, stoodMs: startMs - sinceMs, thawMs: this.#clock.nowMs() - startMs };
  }

  /** Thaws all parts; see {@link thaw}. */
  thawAll(timeoutMs: number): Promise<readonly ThawResult[]> {
    this.#forgetEndedChildren();
    return Promise.all([...this.#parts.keys()].map((scope) => this.thaw(scope, timeoutMs)));
  }

  /** A freeze ends with its child. The worker clears the row's mark when it spawns the next one. */
  #forgetEndedChildren(): void {
    const { topology, registry } = this.#view;
    for (const [scope, { row, ref }] of this.#children) {
      if (isMember(this.#view, row) && refOf(topology, registry, row) === ref) continue;
      this.#children.delete(scope);
      this.#parts.delete(scope);
    }
  }

  /** Throws UnknownActorError for an unknown address. */
  #rangesOf(scope: string): readonly AgentRange[] {
    return isName(this.#view, scope) ? [] : selectRange(this.#view.topology, scope);
  }

  #names(): string[] {
    return [...this.#parts.keys()].filter((scope) => isName(this.#view, scope));
  }

  /** The requests that tell a part's workers of a change, each with its target. */
  #requestsFor({ scope, ranges }: Part, verb: "pause" | "resume"): [number, Request][] {
    // A role has agents on other nodes too, which freeze their own.
    const local = ranges.filter(({ from }) => this.#view.placement[from] !== 0);
    if (!isName(this.#view, scope)) return local.map(({ from, to }) => [from, { verb, from, to }]);
    return [[coordinatorOfName(this.#view.topology, scope), { verb: "sync-frozen", name: scope }]];
  }

  #isInRows(name: string, rows: Uint8Array): boolean {
    return rows[this.#view.names?.rowOf(name) ?? -1] === 1;
  }

  /** The agents of a part that are neither in `rows` nor frozen by name. */
  #countOutside({ scope, ranges }: Part, rows: Uint8Array): number {
    if (isName(this.#view, scope)) return this.#isInRows(scope, rows) ? 0 : 1;
    for (const name of this.#names()) {
      const row = this.#view.names?.rowOf(name) ?? -1;
      if (row >= 0) rows[row] = 1;
    }
    const { placement } = this.#view;
    return this.#count(
      ranges.filter(({ from }) => placement[from] !== 0),
      rows,
    );
  }

  /** Rewrites the bits of all parts, because parts may overlap. */
  #mark(): void {
    const { placement, routes, topology } = this.#view;
    const { rows, agents } = topology;
    const paused = this.#pausedRows();
    routes.noteAvoiding();
    this.#view.names?.frozen.publish(this.#names());
    for (let row = 0; row < rows; row++) {
      // The marks of remote agents come from their own node.
      if (row < agents && placement[row] === 0) continue;
      if (paused[row] === 1) Atomics.or(routes.marks, row, RouteMark.FROZEN);
      else if ((routes.marks[row] & RouteMark.FROZEN) !== 0)
        Atomics.and(routes.marks, row, ~RouteMark.FROZEN);
    }
  }

  /** By row: 1 if any frozen part includes it. */
  #pausedRows(): Uint8Array {
    this.#forgetEndedChildren();
    const paused = new Uint8Array(this.#view.topology.rows);
    for (const { ranges } of this.#parts.values())
      for (const { from, to } of ranges) paused.fill(1, from, to);
    return paused;
  }

  /** Includes agents that are restarting or being recovered, which start frozen. Skips rows that are 1 in `without`. */
  #count(ranges: readonly AgentRange[], without?: Uint8Array): number {
    const { state } = this.#view.registry;
    let agents = 0;
    for (const { from, to } of ranges)
      for (let row = from; row < to; row++)
        if (!isOver(state[row]) && without?.[row] !== 1) agents++;
    return agents;
  }
}

/** Combines the results of parts that were thawed together; `agents` is their total. */
export function thawedTogether(parts: readonly ThawResult[], agents: number): ThawResult {
  const stoodMs = Math.max(...parts.map((part) => part.stoodMs));
  const thawMs = Math.max(...parts.map((part) => part.thawMs));
  return { scope: "all", agents, stoodMs, thawMs };
}

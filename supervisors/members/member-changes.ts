import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { MemberReply, Request } from "../../actors/thread/control-requests.ts";
import { type ErrorDetails, reviveError } from "../../base/api/actor/error-details.ts";
import { MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import { isOver } from "../../base/coordination/registry/agent-state.ts";
import { NO_MEMBER_REF } from "../../base/coordination/topology/member-record.ts";
import type { MemberTable } from "../../base/coordination/topology/member-table.ts";
import { agentsOfCluster, clusterOf } from "../../base/coordination/topology/topology.ts";
import { declaredRowsOf, type PlacedTree } from "../../base/coordination/topology/tree.ts";
import { MAX_MEMBER_REF } from "../../base/coordination/topology/tree-refs.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { Population } from "../scaling/population.ts";
import type { FreePlaces } from "./free-places.ts";

/** How long a member that is being removed may work on its earlier messages, ms. */
export const MAX_DRAIN_MS = 5_000;
/** How long the `init` of a new member may take, ms. */
export const MAX_INIT_MS = 60_000;
/** A request is repeated after this long, because its worker may have died, and then after twice as long, ms. */
const FIRST_REPEAT_MS = 1_000;
const LAST_REPEAT_MS = 16_000;
const POLL_MS = 20;

/** The parts of the mesh that a change of the members uses. */
export interface MemberChangesPorts {
  readonly thread: ThreadContext;
  readonly requests: ControlSender;
  readonly population: Population;
  readonly later: Scheduler;
  /** Whether the whole mesh is frozen, or pauses for a backup. */
  isPaused(): boolean;
  isHalted(): boolean;
}

/**
 * Puts a member into its place, or takes it out. A new member reaches the disk before any thread knows of it, so nothing can be
 * sent to a member, or store its ref, that a crash would undo. A `row` is that of an agent, or that of a lead for a cluster.
 */
export class MemberChanges {
  readonly #ports: MemberChangesPorts;
  readonly #places: FreePlaces;
  readonly #tree: PlacedTree;
  readonly #table: MemberTable;
  #lastRef: number;

  constructor(ports: MemberChangesPorts, places: FreePlaces) {
    this.#ports = ports;
    this.#places = places;
    this.#tree = ports.thread.view.topology.tree as PlacedTree;
    this.#table = this.#tree.members as MemberTable;
    this.#lastRef = this.#table.lastRef;
  }

  /** Stores and starts a member in a place that was taken for it. If that fails, the place is free again. */
  async fill(row: number, name: string, key: string, args: Uint8Array): Promise<void> {
    const { topology } = this.#ports.thread.view;
    const declared =
      row < topology.agents ? [] : declaredRowsOf(this.#tree, row - topology.leadBase);
    const ref = this.#lastRef + 1;
    try {
      this.#takeRefs(1 + declared.length);
      await this.#store(row, { verb: "enroll", ref, key, args });
    } catch (error) {
      this.#places.release(row);
      throw error;
    }
    // First, so that a mailbox takes whatever finds the name.
    this.#ports.population.fill(row < topology.agents ? [row] : declared);
    this.#table.bind(row, { ref, key });
    for (const [nth, agent] of declared.entries())
      this.#table.bind(agent, { ref: ref + 1 + nth, key: "" });
    const reply = await this.#request(row, { verb: "start-member" }, MAX_INIT_MS);
    if (reply !== undefined && reply.failure === undefined) return;
    await this.#dismiss(row);
    throw startError(name, reply?.failure);
  }

  #takeRefs(count: number): void {
    if (this.#lastRef + count > MAX_MEMBER_REF)
      throw new MeshError(
        "MESH_NO_ROOM",
        `add: this mesh has given out all of its ${MAX_MEMBER_REF - NO_MEMBER_REF} refs of members; start with a new data directory`,
      );
    this.#lastRef += count;
  }

  /** Lets a member work on its earlier messages, stops it, and deletes it. */
  async vacate(row: number): Promise<void> {
    const { handled } = this.#ports.thread.view.registry;
    const agents = this.#agentsAt(row);
    const leftMs = this.#countdown(MAX_DRAIN_MS);
    const turns = (): number => agents.reduce((sum, agent) => sum + handled[agent], 0);
    // An agent's earlier messages may give work to another of its cluster, so repeat until only probes are left.
    for (let isQuiet = false; !isQuiet;) {
      const before = turns();
      const probes = await Promise.all(agents.map((agent) => this.#drain(agent, leftMs)));
      const others = turns() - before - probes.reduce((sum, count) => sum + count, 0);
      isQuiet = agents.length === 1 || others <= 0 || leftMs() <= 0;
    }
    await this.#dismiss(row);
  }

  /** Resolves with the number of probes that the agent has answered. */
  async #drain(agent: number, leftMs: () => number): Promise<number> {
    const { thread, requests, later } = this.#ports;
    const { registry, openLaters } = thread.view;
    let probes = 0;
    const mayWait = (): boolean =>
      leftMs() > 0 && !this.#ports.isHalted() && !isOver(registry.state[agent]);
    const isIdle = (): boolean => registry.queueDepth[agent] + registry.currentSinceMs[agent] === 0;
    // A probe is answered after the earlier messages of its priority, and after all of a higher one. Under load it may be shed.
    for (const priority of [1, 0] as const)
      while (mayWait()) {
        if (await requests.probe(agent, leftMs(), priority)) {
          probes++;
          break;
        }
        await pauseOn(later, POLL_MS);
        if (isIdle()) break;
      }
    while (openLaters[agent] > 0 && mayWait()) await pauseOn(later, POLL_MS);
    return probes;
  }

  /** Returns what says how much of `ms` is left. It starts again while the mesh is paused. */
  #countdown(ms: number): () => number {
    const { clock } = this.#ports.thread.ports;
    let endMs = clock.nowMs() + ms;
    return () => {
      if (this.#ports.isPaused()) endMs = clock.nowMs() + ms;
      return endMs - clock.nowMs();
    };
  }

  async #dismiss(row: number): Promise<void> {
    const agents = this.#agentsAt(row);
    const rows = [...new Set([...agents, row])];
    await this.#store(row, { verb: "dismiss", ref: this.#table.refAt(row) });
    await this.#ports.population.closed(rows);
    for (const each of rows) {
      this.#table.unbind(each);
      this.#places.release(each);
    }
  }

  /** The agent of a row, or those of a lead's cluster. */
  #agentsAt(row: number): number[] {
    const { topology } = this.#ports.thread.view;
    if (row < topology.agents) return [row];
    const places = agentsOfCluster(topology, clusterOf(topology, row));
    return places.filter((agent) => this.#table.stampOf(agent) > 0);
  }

  async #store(row: number, request: Request): Promise<void> {
    const { failure } = (await this.#request(row, request, Number.POSITIVE_INFINITY)) ?? {};
    if (failure !== undefined) throw errorOf(failure);
  }

  /** Repeats a request until it is answered; undefined if that takes over `limitMs`. */
  async #request(row: number, request: Request, limitMs: number): Promise<MemberReply | undefined> {
    const leftMs = this.#countdown(limitMs);
    for (
      let waitMs = FIRST_REPEAT_MS;
      leftMs() > 0;
      waitMs = Math.min(2 * waitMs, LAST_REPEAT_MS)
    ) {
      const reply = await this.#ports.requests.ask(row, request, Math.min(waitMs, leftMs()));
      if (reply !== undefined) return reply as MemberReply;
    }
    return undefined;
  }
}

function errorOf({ code = "MESH_REQUEST", message }: ErrorDetails): MeshError {
  return code === "MESH_STOPPED" ? new MeshStoppedError() : new MeshError(`${code}`, message);
}

function startError(name: string, failure: ErrorDetails | undefined): MeshError {
  const reason =
    failure === undefined ? `has not ended after ${MAX_INIT_MS} ms` : `failed (${failure.message})`;
  return new MeshError(
    "MESH_START_FAILED",
    `add: ${name} was not added, because an init ${reason}`,
    failure && { cause: reviveError(failure) },
  );
}

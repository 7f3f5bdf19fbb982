import { describeError, type ErrorDetails } from "../../base/api/actor/error-details.ts";
import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import {
  isOver,
  NOT_STARTED,
  OFFLINE,
  STARTING,
} from "../../base/coordination/registry/agent-state.ts";
import {
  decodeMember,
  encodeMember,
  encodeRemoved,
  isRecordSubject,
  type Member,
  RECORD_SUBJECTS,
} from "../../base/coordination/topology/member-record.ts";
import { agentsOfCluster, clusterOf, leadOf } from "../../base/coordination/topology/topology.ts";
import { declaredRowsOf, type PlacedTree } from "../../base/coordination/topology/tree.ts";
import type { AgentCell } from "../cell/cell.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { EnrollRequest, MemberReply } from "../thread/control-requests.ts";
import type { ActorLifecycle } from "./actor-lifecycle.ts";
import type { ActorLifecycleParts } from "./lifecycle-parts.ts";

const NO_ARGS = new Uint8Array(0);

/**
 * The records of a worker's members (`member-record.ts`), and its side of `mesh.add` and `mesh.remove`. A `row` is that of an
 * agent, or that of a lead for a whole cluster. Main repeats a request that is not answered, so each can be repeated.
 */
export class MemberRoster {
  readonly #parts: ActorLifecycleParts;
  readonly #lifecycle: ActorLifecycle;
  /** By row: where its record is in custody. */
  readonly #slots = new Map<number, number>();
  /** By ref: the removals whose hooks are still running. */
  readonly #leaving = new Map<number, Promise<unknown>>();
  /** The rows whose `add` has stored them, and has yet to succeed. */
  readonly #unready = new Set<number>();
  /** The arguments of removed members, which their last hooks may read. */
  readonly #formerArgs = new WeakMap<AgentCell, Uint8Array>();

  constructor(parts: ActorLifecycleParts, lifecycle: ActorLifecycle) {
    this.#parts = parts;
    this.#lifecycle = lifecycle;
    // What the runtime sends to a row needs its stamp, also before any lookup.
    parts.thread.view.topology.tree?.members?.sync();
  }

  /** Takes over the records among a predecessor's snapshots, and returns the others. */
  adopt(snapshots: ReadonlyMap<number, number>): ReadonlyMap<number, number> {
    const { thread, checkpoints } = this.#parts;
    if (thread.view.topology.tree?.members === undefined) return snapshots;
    const states = new Map<number, number>();
    for (const [subject, slot] of snapshots) {
      if (!isRecordSubject(subject)) {
        states.set(subject, slot);
        continue;
      }
      const row = subject - RECORD_SUBJECTS;
      checkpoints.adoptRecord(slot);
      this.#slots.set(row, slot);
      // Once sequence numbers have wrapped, the member's own messages would seem to precede it.
      const { bornAfter } = this.#memberAt(row) as Member;
      thread.view.registry.bornAfter[row] = bornAfter > thread.sequence ? 0 : bornAfter;
    }
    return states;
  }

  /** A copy of the arguments of a member, or for a declared agent those of its cluster; undefined without any. */
  argsOf(cell: AgentCell): unknown {
    const args = this.#argsOf(cell) ?? this.#formerArgs.get(cell) ?? NO_ARGS;
    return args.length === 0 ? undefined : this.#parts.thread.codec.decodeBytes(args.slice());
  }

  #argsOf({ self, ownRef }: AgentCell): Uint8Array | undefined {
    const member = this.#memberAt(self);
    if (member?.ref !== ownRef) return undefined;
    if (member.key !== "") return member.args;
    const { topology } = this.#parts.thread.view;
    return this.#memberAt(leadOf(topology, clusterOf(topology, self)))?.args;
  }

  /** Stores a new member, and a cluster's declared agents with the next refs. Resolves when the disk has them, or has refused. */
  enroll(row: number, request: EnrollRequest): Promise<MemberReply> {
    const isStored = (): boolean => this.#memberAt(row)?.ref === request.ref;
    return this.#whenRunning(async () => {
      if (!isStored()) this.#parts.hooks.cycle.withoutCommit(() => this.#store(row, request));
      try {
        await this.#onDisk(true);
      } catch (error) {
        if (isStored()) this.#parts.hooks.cycle.withoutCommit(() => this.#erase(row));
        throw error;
      }
      // An earlier copy of the request has met a failing disk.
      if (!isStored()) return this.enroll(row, request);
      return {};
    });
  }

  #store(first: number, { ref, key, args }: EnrollRequest): void {
    const { thread, checkpoints, outbox, hooks } = this.#parts;
    const bornAfter = outbox.nextSequence();
    const rows = this.#isLead(first) ? [first, ...this.#declaredRows(first)] : [first];
    const records = rows.map((_, nth) =>
      encodeMember(
        nth === 0
          ? { ref, key, args, bornAfter }
          : { ref: ref + nth, key: "", args: NO_ARGS, bornAfter },
      ),
    );
    const slots = checkpoints.keepRecords(
      rows.map((row, nth) => ({ agent: RECORD_SUBJECTS + row, bytes: records[nth] })),
    );
    this.#unready.add(first);
    for (const [nth, row] of rows.entries()) {
      this.#slots.set(row, slots[nth]);
      thread.view.registry.bornAfter[row] = bornAfter;
      checkpoints.forget(row);
      hooks.journal?.flush?.addRecord(row, records[nth]);
    }
  }

  /** Starts a member that main has made known, or a cluster's declared agents. Resolves when all are ready, or one has failed. */
  start(row: number): Promise<MemberReply> {
    return this.#whenRunning(async () => {
      const agents = this.#isLead(row) ? this.#declaredRows(row) : [row];
      await Promise.all(agents.map((agent) => this.#startAgent(agent)));
      return this.#whenRunning(async () => {
        this.#unready.delete(row);
        if (this.#saveFirstStates(agents)) await this.#onDisk(false);
        return {};
      });
    });
  }

  /** Otherwise a start before a member's first turn would repeat its `init`, with all that it sends. False if none has a state to save. */
  #saveFirstStates(agents: readonly number[]): boolean {
    const { cells, checkpoints } = this.#parts;
    const stored = agents
      .flatMap((agent) => cells.cellOf(agent) ?? [])
      .filter(({ handlers }) => handlers.snapshot !== undefined);
    // An open turn saves the state at its end, and reports a snapshot that fails.
    for (const cell of stored)
      if (cell.alive && !cell.busy) attempt(() => checkpoints.take(cell, true));
    return stored.length > 0;
  }

  /** Call when the mesh stops: deletes the members whose `add` is going to reject. */
  dropUnready(): void {
    const { freezeGate, cycle } = this.#parts.hooks;
    if (freezeGate.isFrozen) return;
    for (const row of this.#unready) void cycle.withoutCommit(() => this.#stop(row));
  }

  #startAgent(agent: number): Promise<void> {
    const { registry } = this.#parts.thread.view;
    const { firstStarts } = this.#lifecycle.starter;
    const ready = firstStarts.of(agent);
    const state = registry.state[agent];
    // In any other state, it has started on an earlier request or with a replacement worker.
    if (state === NOT_STARTED) void this.#lifecycle.join(agent);
    else if (isOver(state) && registry.stoppedItself[agent] === 0)
      firstStarts.fail(agent, new Error("it was stopped before it was ready"));
    else if (state !== STARTING && state !== OFFLINE) firstStarts.succeed(agent);
    return ready;
  }

  /** Stops a member or a cluster, and deletes its records and states in one commit. Resolves after its hooks and the disk. */
  dismiss(row: number, ref: number): Promise<MemberReply> {
    return this.#whenRunning(async () => {
      if (this.#memberAt(row)?.ref === ref) {
        const hooks = this.#parts.hooks.cycle.withoutCommit(() => this.#stop(row));
        this.#leaving.set(ref, hooks);
      }
      await this.#leaving.get(ref);
      this.#leaving.delete(ref);
      await this.#onDisk(false);
      return {};
    });
  }

  #stop(first: number): Promise<unknown> {
    const { cells, stopHooks, resourceSnapshots } = this.#parts;
    const hooks = this.#agentsIn(first).map((agent) => {
      const cell = cells.cellOf(agent);
      const args = cell && this.#argsOf(cell);
      if (cell !== undefined && args?.length) this.#formerArgs.set(cell, args.slice());
      this.#lifecycle.starter.firstStarts.forget(agent);
      resourceSnapshots.forget(agent, agent + 1);
      this.#lifecycle.leave(agent);
      return stopHooks.pendingOf(cell);
    });
    if (this.#isLead(first))
      this.#lifecycle.rowReset.clusterVacated(clusterOf(this.#parts.thread.view.topology, first));
    this.#erase(first);
    return Promise.all(hooks);
  }

  #erase(first: number): void {
    const { checkpoints, hooks } = this.#parts;
    for (const row of new Set([...this.#agentsIn(first), first])) {
      const { ref } = this.#memberAt(row) as Member;
      checkpoints.release(this.#slots.get(row) as number);
      this.#slots.delete(row);
      this.#unready.delete(row);
      hooks.journal?.flush?.addRecord(row, encodeRemoved(ref));
    }
  }

  /** The agent of a row, or those of a lead's cluster from the last to the first. */
  #agentsIn(row: number): number[] {
    const { topology } = this.#parts.thread.view;
    if (!this.#isLead(row)) return [row];
    const places = agentsOfCluster(topology, clusterOf(topology, row));
    return places.filter((agent) => this.#slots.has(agent)).reverse();
  }

  #declaredRows(lead: number): number[] {
    const { topology } = this.#parts.thread.view;
    return declaredRowsOf(topology.tree as PlacedTree, clusterOf(topology, lead));
  }

  #isLead(row: number): boolean {
    return row >= this.#parts.thread.view.topology.leadBase;
  }

  /** Its `args` are a view of custody. */
  #memberAt(row: number): Member | undefined {
    const slot = this.#slots.get(row);
    const { custody } = this.#parts.thread.view;
    return slot === undefined ? undefined : decodeMember(custody.snapshotIn(slot));
  }

  /** Resolves when this cycle is on disk. With `mayFail`, it rejects instead of waiting for a disk that fails. */
  #onDisk(mayFail: boolean): Promise<void> {
    const { hooks, thread } = this.#parts;
    thread.nudge();
    return new Promise((resolve, reject) => {
      if (hooks.journal === undefined) resolve();
      else hooks.journal.onDisk(resolve, mayFail ? reject : undefined);
    });
  }

  /** A frozen file must have all that main was told is stored, so nothing changes during a freeze. */
  #whenRunning(change: () => Promise<MemberReply>): Promise<MemberReply> {
    const { hooks, thread } = this.#parts;
    const failure = (error: unknown): { failure: ErrorDetails } => ({
      failure: describeError(error, thread.plan.maxPayloadBytes / 2),
    });
    return new Promise((resolve) =>
      hooks.freezeGate.whenRunning(() => {
        const isStopping = this.#lifecycle.stoppedCode === DeadLetterCode.MESH_STOPPING;
        resolve(isStopping ? failure(new MeshStoppedError()) : change().catch(failure));
        thread.nudge();
      }),
    );
  }
}

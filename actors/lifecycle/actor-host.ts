import type { Behavior } from "../../base/api/actor/behavior.ts";
import type {
  AgentDelegateOptions,
  AskOptions,
  TellOptions,
  TokenRequest,
} from "../../base/api/actor/context.ts";
import type { DelegationResult } from "../../base/api/actor/delegation.ts";
import { InvalidOptionError, MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { Receipt } from "../../base/api/actor/receipt.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import { tagOf, withoutTag } from "../../base/coordination/registry/child-ref.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { toUserRef, translatesRefs } from "../../base/coordination/topology/tree-refs.ts";
import { NO_EMBARGO } from "../../mailbox/embargo.ts";
import type { AgentCell, CellHost, TurnEnvelope } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { Checkpoints } from "../cell/checkpoints.ts";
import { watchOldState } from "../cell/lost-changes.ts";
import { fromUser, resolve, resolveRef } from "../cell/resolve.ts";
import { warnOncePerWorker } from "../cell/warn-once.ts";
import type { Hooks } from "../hooks.ts";
import { delegateFor } from "../messaging/agent-delegations.ts";
import type { AskSender, KeptAskOptions } from "../messaging/ask-sender.ts";
import { bytesOfToken, type CapabilityGuard, isEnclosing } from "../messaging/capability-guard.ts";
import { SlotEnvelope } from "../messaging/envelope.ts";
import type { ReplyRouter } from "../messaging/reply-router.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { Outbox } from "../sending/outbox.ts";
import { optionsOf } from "../thread/call-options.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { ActorLifecycle } from "./actor-lifecycle.ts";
import type { DeathWatch } from "./death-watch.ts";

const LAST_TELL =
  "a message from stopped() was not delivered, because the mesh is stopping. Give the mesh a dataDir to have " +
  "it handled at the next start, or send it before mesh.stop()";
const NO_KEYS = "tokens are passed on by the keys of the mesh, which this thread cannot ask for";

/** The collaborators of {@link ActorHost}. */
export interface ActorHostParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "journal" | "operations">;
  readonly checkpoints: Checkpoints;
  readonly cells: CellTable;
  readonly outbox: Outbox;
  readonly replyRouter: ReplyRouter;
  readonly capabilityGuard: CapabilityGuard;
  readonly askSender: AskSender;
  readonly deathWatch: DeathWatch;
  readonly lifecycle: ActorLifecycle;
}

/** Carries out what behaviors ask of their context, by calling the thread's parts. */
export class ActorHost implements CellHost {
  readonly thread: ThreadContext;
  readonly tellNext: CellHost["tellNext"];
  readonly #parts: ActorHostParts;
  readonly #outbox: Outbox;
  readonly #askSender: AskSender;

  constructor(parts: ActorHostParts) {
    this.#parts = parts;
    this.thread = parts.thread;
    const { tellNext } = parts.outbox;
    const { topology } = parts.thread.view;
    this.tellNext = translatesRefs(topology)
      ? (cell, target, message) =>
          typeof target === "number" &&
          tellNext(cell, withoutTag(topology, this.#targetOf(cell, target) as number), message)
      : tellNext;
    this.#outbox = parts.outbox;
    this.#askSender = parts.askSender;
  }

  /** The cell of a named agent is called by the runtime, with rows. Its own `ctx` translates the refs of its actions. */
  #targetOf({ self }: AgentCell, target: number | string): number | string {
    const { topology } = this.thread.view;
    if (!translatesRefs(topology) || isNamedRow(topology, self)) return target;
    return fromUser(topology, target);
  }

  isActing({ slot, self }: AgentCell): boolean {
    const { operations } = this.#parts.hooks;
    return operations.has(slot) && operations.isActing(slot, self);
  }

  beforeReplacement(cell: AgentCell): void {
    watchOldState(this.thread, cell);
  }

  envelopeOf(cell: AgentCell): TurnEnvelope {
    const { hooks, capabilityGuard, cells } = this.#parts;
    return new SlotEnvelope(this.thread, hooks, capabilityGuard, cells, cell);
  }

  tell(
    cell: AgentCell,
    target: number | string,
    message: unknown,
    options: TellOptions | undefined,
  ): Receipt {
    const index = resolve(this.thread, this.#targetOf(cell, target));
    const tap = cell.extras?.tap;
    tap?.beforeSend(cell);
    const receipt = this.#tellTo(cell, target, index, message, options);
    tap?.noteSend(cell, "tell", index, message, receipt);
    return receipt;
  }

  #tellTo(
    cell: AgentCell,
    target: number | string,
    index: number,
    message: unknown,
    options: TellOptions | undefined,
  ): Receipt {
    if (!cell.defersTells) {
      if (cell.slot === 0 && this.#marksOutsideTurn(cell))
        return this.#tellMarked(cell, target, index, message, options);
    } else if (options === undefined) {
      const receipt = this.#outbox.stage(cell, index, message);
      if (receipt !== undefined) return receipt;
    }
    return this.#send(cell, target, index, message, options);
  }

  /**
   * Whether the journal is about to record what code outside a turn sends: with the snapshot of a `later`, a suspended turn or
   * `stopped`, with the end of a `later`'s message, or with a new member's first state.
   */
  #marksOutsideTurn({ self, behavior, extras, isLoading }: AgentCell): boolean {
    if (isLoading)
      return behavior.snapshot !== undefined && this.#parts.lifecycle.starter.firstStarts.has(self);
    if (extras === undefined) return false;
    if (behavior.snapshot === undefined) return (extras.laters?.unfinished ?? 0) > 0;
    return extras.laters !== undefined || extras.isBesideTurn || extras.isInStoppedHook;
  }

  #tellMarked(
    cell: AgentCell,
    target: number | string,
    index: number,
    message: unknown,
    options: TellOptions | undefined,
  ): Receipt {
    const { checkpoints, hooks } = this.#parts;
    checkpoints.takeWithCycle(cell);
    cell.isMarked = hooks.journal !== undefined;
    try {
      return hooks.cycle.withoutCommit(() => this.#send(cell, target, index, message, options));
    } finally {
      cell.isMarked = false;
    }
  }

  withholdsOwnTell(
    cell: AgentCell,
    target: number | string,
    message: unknown,
    options: TellOptions | undefined,
  ): boolean {
    if (!cell.alive || resolve(this.thread, this.#targetOf(cell, target)) !== cell.self)
      return false;
    const tag = tagOf(this.thread.view.topology, target);
    // The ref of an earlier child in the same row.
    if (tag !== undefined && tag !== tagOf(this.thread.view.topology, cell.ownRef)) return false;
    return this.#parts.lifecycle.startTells.withholds(cell, this.copyOf(message), options);
  }

  #send(
    cell: AgentCell,
    target: number | string,
    index: number,
    message: unknown,
    options: TellOptions | undefined,
  ): Receipt {
    if (options !== undefined || !this.thread.isClockShared) this.thread.readClock();
    const tag = tagOf(this.thread.view.topology, target);
    const receipt = isEnclosing(options)
      ? this.#parts.capabilityGuard.tell(cell.self, index, message, options, cell, tag)
      : this.#outbox.tell(cell.self, index, message, options, cell, tag);
    if (this.thread.bootWaits !== undefined && receipt.status === "waiting")
      this.thread.bootWaits.release(cell.self);
    this.thread.nudge();
    return receipt;
  }

  /** While the mesh stops, no agent takes another turn, so only a message that the journal keeps is ever handled. */
  tellLast(
    cell: AgentCell,
    target: number | string,
    message: unknown,
    options: TellOptions | undefined,
  ): Receipt {
    const isKept = this.#parts.hooks.journal !== undefined && options?.volatile !== true;
    if (!this.#isMeshStopping || isKept) return this.tell(cell, target, message, options);
    return this.#dropAtStop(cell, target, message);
  }

  get #isMeshStopping(): boolean {
    return this.#parts.lifecycle.stoppedCode === DeadLetterCode.MESH_STOPPING;
  }

  #dropAtStop(cell: AgentCell, target: number | string, message: unknown): Receipt {
    const index = resolve(this.thread, this.#targetOf(cell, target));
    const receipt = this.#outbox.dropAtStop(cell.self, index, message);
    // The hook may clear what it takes for sent.
    cell.more.unsavedReason = "its message was dropped";
    warnOncePerWorker(cell, LAST_TELL, { reason: "mesh-stopping" });
    return receipt;
  }

  ask(
    cell: AgentCell,
    target: number | string,
    message: unknown,
    options: AskOptions | undefined,
  ): Promise<Answer> {
    if (!cell.alive && this.#isMeshStopping) {
      this.#dropAtStop(cell, target, message);
      return Promise.reject(new MeshStoppedError());
    }
    this.thread.readClock();
    this.thread.bootWaits?.release(cell.self);
    const index = resolve(this.thread, this.#targetOf(cell, target));
    const tag = tagOf(this.thread.view.topology, target);
    const onOpen = (options as KeptAskOptions | undefined)?.onOpen;
    const tap = cell.extras?.tap;
    tap?.beforeSend(cell);
    const answer = this.#askSender.open(cell.self, index, message, options, cell, tag, onOpen);
    tap?.noteSend(cell, "ask", index, message);
    return answer;
  }

  tellSelf({ self }: AgentCell, message: unknown, key: number): Receipt {
    return this.#outbox.tellOfTimer(self, message, key);
  }

  copyOf(message: unknown): unknown {
    return this.#parts.replyRouter.copyOf(message, "message");
  }

  spawn(parent: AgentCell, behavior: Behavior, name: string | undefined): number {
    return this.#parts.lifecycle.spawner.spawn(parent, behavior, name);
  }

  find(cell: AgentCell, role: Behavior | string): number {
    const row = this.#parts.lifecycle.roleFinder.find(cell.identity, role);
    return toUserRef(this.thread.view.topology, row);
  }

  findAll(cell: AgentCell, role: Behavior | string): number[] {
    const rows = this.#parts.lifecycle.roleFinder.findAll(cell.identity, role);
    return rows.map((row) => toUserRef(this.thread.view.topology, row));
  }

  argsOf(cell: AgentCell): unknown {
    return this.#parts.lifecycle.roster.argsOf(cell);
  }

  ref(name: string): number {
    return resolveRef(this.thread, name);
  }

  delegate(
    cell: AgentCell,
    task: unknown,
    options: AgentDelegateOptions | undefined,
  ): Promise<DelegationResult> {
    const { thread, outbox, replyRouter, lifecycle } = this.#parts;
    thread.bootWaits?.release(cell.self);
    const parts = {
      thread,
      asks: replyRouter.asks,
      outbox,
      roleFinder: lifecycle.roleFinder,
    };
    const tap = cell.extras?.tap;
    tap?.beforeSend(cell);
    const result = delegateFor(parts, cell, task, options);
    tap?.noteSend(cell, "delegate", undefined, task);
    return result;
  }

  emit(cell: AgentCell, name: string, value: unknown): void {
    if (typeof name !== "string" || name === "")
      throw new InvalidOptionError("name", name, "the name of an event, before its value");
    const event: EmittedEvent = { agent: cell.label, name, value };
    const { staged, events } = this.#outbox;
    const length = events.encode(cell, event, staged.eventBytes);
    if (cell.slot !== 0) {
      staged.addEvent(cell, length, this.#outbox.embargoOf(cell));
      cell.extras?.tap?.noteSend(cell, "emit", name, value);
      return;
    }
    if (this.#marksOutsideTurn(cell)) {
      this.#parts.checkpoints.takeWithCycle(cell);
      this.#parts.hooks.journal?.flush?.mark(cell.self);
    }
    events.post(cell, this.thread.codec, 0, length, NO_EMBARGO);
    this.thread.nudge();
  }

  stopSoon(cell: AgentCell): void {
    this.#parts.lifecycle.stopper.stopSoon(cell);
  }

  stopChild(cell: AgentCell, child: number): void {
    this.#parts.lifecycle.stopper.stopChild(cell, child);
  }

  watch(cell: AgentCell, actor: number): void {
    this.#parts.deathWatch.watch(cell, resolveRef(this.thread, actor));
  }

  unwatch(cell: AgentCell, actor: number): void {
    this.#parts.deathWatch.unwatch(cell, resolveRef(this.thread, actor));
  }

  passOn(cell: AgentCell, token: Uint8Array | string, given: TokenRequest): Promise<Uint8Array> {
    const tokenRequest = optionsOf("ctx.passOn", given);
    const { call } = this.thread.ports;
    if (call === undefined) throw new MeshError("MESH_NO_DESK", NO_KEYS);
    const holder = cell.self;
    const request = { kind: "pass-on", holder, token: bytesOfToken(token), tokenRequest };
    return call(request) as Promise<Uint8Array>;
  }
}

import { DURABLE_CALL, type PendingSend } from "../../../actors/cell/commit.ts";
import { fromUser } from "../../../actors/cell/resolve.ts";
import { DEFAULT_PRIORITY } from "../../../actors/sending/fast-sender.ts";
import { checkTellOptions } from "../../../actors/sending/send-options.ts";
import { namedLog } from "../../../actors/thread/agent-log.ts";
import type { AskOptions, Envelope, TellOptions } from "../../../base/api/actor/context.ts";
import {
  InvalidOptionError,
  MeshError,
  PayloadTooLargeError,
} from "../../../base/api/actor/errors.ts";
import type { AgentClock, AgentLog, Random } from "../../../base/api/actor/ports.ts";
import type { Target } from "../../../base/api/actor/ref.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import type { AiPort } from "../../../base/api/named/ai-port.ts";
import { actionOf, type Call } from "../../../base/api/named/call.ts";
import type { OneWayOptions } from "../../../base/api/named/handle.ts";
import { isKind } from "../../../base/api/named/kind.ts";
import type { EmitOptions, KindContext, Schedule } from "../../../base/api/named/kind-context.ts";
import type { Llm } from "../../../base/api/named/llm.ts";
import type { ReceiveOptions } from "../../../base/api/named/signals.ts";
import type { StepContext, StepOptions } from "../../../base/api/named/steps.ts";
import { indexOfAddress } from "../../../base/coordination/topology/address.ts";
import { lastingTarget } from "../../../base/coordination/topology/tree-refs.ts";
import { PromiseUsers } from "../../../base/platform/promise-use.ts";
import { throwToAgent } from "../../../base/platform/stray-errors.ts";
import { largeArgumentsOf, withStoredArguments } from "../arguments/argument-size.ts";
import { fieldsOf, withoutHeader } from "../calls/call-header.ts";
import { fetchedAnswer, largeReplyOf } from "../calls/large-results.ts";
import { type Caller, type GetOptions, type Stubs, unknownKind } from "../calls/stubs.ts";
import type { KindEntry, OutputKeeper } from "../catalog.ts";
import type { EventHost } from "../events/event-host.ts";
import { type GroupCall, groupHandle, type TaskCall } from "../groups/group-calls.ts";
import { type AiPortParts, aiPort } from "../llm/action-ai-port.ts";
import { actionLlm } from "../llm/action-llm.ts";
import type { ThreadModel } from "../llm/thread-model.ts";
import { calling, requesting } from "../runs/calls/calls.ts";
import { dateOf, delayStartOf } from "../runs/dates.ts";
import { OrderedScope } from "../runs/ordered-scope.ts";
import { randomOf } from "../runs/random.ts";
import { type Run, runOf } from "../runs/run.ts";
import { checkExpiry } from "../runs/run-mistakes.ts";
import { noteOutput, storedOutput } from "../runs/schema-output.ts";
import { cannotReceive, checkReceive } from "../runs/signals.ts";
import { delayOf, sleepFor, sleeping } from "../runs/sleeps.ts";
import { perform, step } from "../runs/steps.ts";
import { keyOf } from "../runs/stored/kept-runs.ts";
import { digestOf } from "../runs/stored/records.ts";
import type { Interrupts } from "../runs/waiting/interrupts.ts";
import { Scheduler } from "../schedules/scheduler.ts";
import { openTables } from "../tables/agent-table.ts";
import type { NamedThread } from "../thread.ts";
import type { Transaction } from "../transaction.ts";
import { groupRequest } from "./group-requests.ts";

/** What all contexts of a thread share. */
export interface ContextParts extends AiPortParts {
  readonly stubs: Stubs;
  readonly interrupts: Pick<Interrupts, "hasHit" | "wasAdmitted" | "hitsInTurn">;
  readonly events: EventHost;
  readonly newId: () => string;
  readonly model: ThreadModel | undefined;
}

/** The `ctx` of one attempt of an action. */
export class ActionContext implements KindContext, OutputKeeper {
  readonly #parts: ContextParts;
  readonly #transaction: Transaction;

  constructor(parts: ContextParts, transaction: Transaction) {
    this.#parts = parts;
    this.#transaction = transaction;
  }

  get isUnchanged(): boolean {
    return this.#transaction.isUnchanged(this.#parts.codec);
  }

  noteOutput(output: unknown): void {
    noteOutput(this.#transaction, this.#parts.codec, output);
  }

  storedOutput(given: unknown): { readonly value: unknown } | undefined {
    return storedOutput(this.#transaction, this.#parts.codec, given);
  }

  get kind(): string {
    return this.#transaction.kind.name;
  }

  get key(): string {
    return this.#transaction.activation.key;
  }

  get address(): string {
    return this.#transaction.activation.name;
  }

  get state(): unknown {
    return this.#openState().activation.state;
  }

  set state(state: unknown) {
    const { activation } = this.#openState();
    // Copied, or a module's constant would become the state of every agent that assigns it.
    if (!activation.isLiveState(state)) activation.state = this.#parts.codec.clone(state);
  }

  get progress(): unknown {
    return this.#parts.progress.ownOf(this.#transaction);
  }

  set progress(progress: unknown) {
    this.#transaction.checkOpen();
    this.#parts.progress.set(this.#transaction, progress);
  }

  get schedule(): Schedule {
    return new Scheduler(this.#transaction, this.#parts, delayStartOf);
  }

  get tables(): object {
    const scope = new OrderedScope(this.#parts.thread, this.#transaction);
    return openTables(this.#parts, scope, this.#transaction.kind.definition.tables);
  }

  get local(): KindContext["local"] {
    return this.#openLocal().local;
  }

  set local(local: KindContext["local"]) {
    this.#openLocal().local = local;
  }

  step(name: string, run: (step: StepContext) => unknown, options?: StepOptions): never {
    return step(runOf(this.#parts, this.#transaction), this, name, run, options) as never;
  }

  get llm(): Llm {
    return actionLlm(this, this.#transaction, this.#parts);
  }

  /** For `mesh-30k/ai`; not part of the public type. */
  get aiPort(): AiPort {
    return aiPort(this, this.#transaction, this.#parts);
  }

  get caller(): KindContext["caller"] {
    const { header, events } = this.#transaction;
    const { user, address } = fieldsOf(header);
    const subscription = (events?.joining ?? events?.leaving)?.id;
    return {
      user,
      ...(address !== undefined && { address }),
      ...(subscription !== undefined && { subscription }),
    };
  }

  emit(name: string, value?: unknown, options?: EmitOptions): void {
    this.#parts.events.emit(this.#transaction, name, value, options);
  }

  get envelope(): Envelope {
    this.#transaction.checkOpen();
    const { cell, scheduled, header, run, action } = this.#transaction;
    const { envelope } = cell;
    const code = this.#transaction.kind.sources.get(action);
    cell.more.code = code;
    const { address } = fieldsOf(header);
    const key = keyOf(header);
    const sender = address !== undefined && { senderName: address };
    if (scheduled === undefined && run?.stored === undefined && key === undefined)
      return Object.assign(envelope, sender);
    // The turn's message is only one of several deliveries of this call, or only a wake message, so override the fields
    // that must describe the call.
    const isOwn = scheduled === undefined && run?.stored === undefined;
    const origins = this.#parts.thread.journal?.origins;
    const originId =
      key === undefined
        ? this.#transaction.originId
        : digestOf(JSON.stringify([this.address, action, key]));
    return {
      ...envelope,
      ...sender,
      get originId(): string {
        if (code !== undefined) origins?.noteRead(code);
        return originId;
      },
      redelivered: envelope.redelivered || (scheduled?.mayRepeat ?? !isOwn),
      causationId: isOwn ? envelope.causationId : undefined,
      granted: isOwn ? envelope.granted : [],
    };
  }

  get signal(): AbortSignal {
    if (this.#transaction.signal !== undefined) return this.#transaction.signal;
    this.#transaction.checkOpen();
    return this.#transaction.cell.signal;
  }

  get clock(): AgentClock {
    return this.#transaction.cell.clock;
  }

  get random(): Random {
    return randomOf(this.#transaction);
  }

  get log(): AgentLog {
    return namedLog(this.#parts.thread.ports.log, this.address);
  }

  get(kind: unknown, key: string, options?: GetOptions): never {
    const caller = new ActionCaller(this.#parts, this.#transaction);
    return this.#parts.stubs.get(
      caller,
      this.#entryOf(kind).name,
      key,
      options,
      this.address,
    ) as never;
  }

  all(kind: unknown, options?: object): never {
    return this.#group("all", kind, options) as never;
  }

  delegate(task: unknown, options: object = {}): never {
    if (isKind(task)) return this.#group("delegate", task, options) as never;
    if (typeof task === "string" && Object(options).to === undefined) this.#refuseKindName(task);
    return this.#callMain({ verb: "task", task, options }, "a delegated task") as never;
  }

  /** Explains the mistake `ctx.delegate("kind").action()`, unless the mesh has fixed agents that could take the string. */
  #refuseKindName(name: string): void {
    const { catalog, thread } = this.#parts;
    const { agents, named } = thread.view.topology;
    const kind = catalog.find(name);
    if (kind === undefined || agents > named) return;
    const fix = kind.remote
      ? `ctx.delegate(["${name}", action, ...args], { to: "${name}:*" })`
      : `ctx.delegate(${name}).action(...args), with the kind's definition`;
    const text = `ctx.delegate("${name}") takes the string as a task, not as a kind; write ${fix}`;
    throw new MeshError("MESH_INVALID_OPTION", text);
  }

  #group(verb: GroupCall["verb"], kind: unknown, options: object | undefined): object {
    return groupHandle(verb, this.#entryOf(kind).outline, options, (call) =>
      this.#callMain({ ...call, caller: this.address }, `${verb}(${call.kind}).${call.action}`),
    );
  }

  #callMain(call: GroupCall | TaskCall, what: string): Promise<unknown> {
    return this.#request(call, what).catch(throwToAgent);
  }

  async #request(call: GroupCall | TaskCall, what: string): Promise<unknown> {
    const run = runOf(this.#parts, this.#transaction);
    // Copy the arguments, because the call is sent later, and the action may change them before that.
    const copy = this.#parts.codec.clone(
      "args" in call ? { args: call.args } : { task: call.task },
    );
    this.waitsFor(what);
    return perform(run, groupRequest(this.#parts, run, { ...call, ...(copy as object) }, what));
  }

  #entryOf(kind: unknown): KindEntry {
    const { catalog } = this.#parts;
    const entry = catalog.find(kind);
    if (entry !== undefined) return entry;
    throw unknownKind(kind, catalog.entries);
  }

  ask<M, A>(target: Target<M, A>, message: M, options?: AskOptions): Promise<Answer<A>> {
    try {
      const { cell } = this.#transaction;
      const run = runOf(this.#parts, this.#transaction);
      const copy = this.#parts.thread.replyRouter.copyOf(message, "message") as M;
      const { topology } = this.#parts.thread.view;
      // A replay that has the answer does not need the target, which may have been removed since.
      const send = (signal: AbortSignal | undefined): Promise<unknown> =>
        cell.ask(
          fromUser(topology, target),
          copy,
          signal === undefined ? options : { ...options, signal },
        );
      // The entry's name leaves out the target, because a target's ref may differ after a restart.
      return perform(run, requesting(run, "ask", options?.signal, send)) as Promise<Answer<A>>;
    } catch (error) {
      return Promise.reject(error);
    }
  }

  tell<M>(target: Target<M>, message: M, given?: TellOptions): void {
    const { journal, view } = this.#parts.thread;
    this.#transaction.checkOpen();
    // Everything that could make the send fail is checked now, while the action can still be rolled back.
    const options = { durable: journal !== undefined && given?.volatile !== true, ...given };
    checkTellOptions(options);
    if (options.durable && journal === undefined)
      throw new InvalidOptionError("durable", true, "a mesh with a dataDir");
    const ref =
      typeof target === "number"
        ? fromUser(view.topology, target)
        : lastingTarget(view.topology, indexOfAddress(view.topology, target));
    if (!(Number.isSafeInteger(ref) && ref >= 0))
      throw new InvalidOptionError("target", target, "the ref or address of an agent");
    this.#transaction.addSend(pendingSend(this.#parts.thread, ref, message, options, false));
  }

  now(): number {
    return dateOf(this.#transaction);
  }

  sleep(time: number | Date): Promise<void> {
    const transaction = this.#transaction;
    transaction.checkOpen();
    if (transaction.signal !== undefined) return sleepFor(transaction, delayOf(time, this.now()));
    const run = runOf(this.#parts, transaction);
    return perform(run, sleeping(run, time)) as Promise<void>;
  }

  receive(names: unknown, options?: ReceiveOptions): never {
    const users = new PromiseUsers();
    const result = this.#receive(names, users, options);
    // A cancellation also rejects a `receive` that the action has not awaited yet.
    result.catch(() => {});
    (this.#transaction.run as Run | undefined)?.signals.expectAwait(result, names, users);
    return result as never;
  }

  async #receive(
    given: unknown,
    users: PromiseUsers,
    options: ReceiveOptions = {},
  ): Promise<unknown> {
    const { names, timeoutMs } = checkReceive(this.#transaction.kind, given, options);
    const run = runOf(this.#parts, this.#transaction);
    if (!run.isRecorded) throw cannotReceive(run);
    const position = await perform(run, run.signals.receiving(names, timeoutMs));
    if (position === undefined) {
      // Without any time, the action has only looked for a signal.
      if (timeoutMs > 0) checkExpiry(run, names, users);
      return undefined;
    }
    const signal = run.signals.take(position as number, users);
    return Array.isArray(given) ? signal : signal.value;
  }

  destroy(): void {
    this.#transaction.checkOpen();
    this.#transaction.run?.changes?.onChange({ type: "destroy" });
    this.#transaction.isDestroying = true;
  }

  waitsFor(what: string): void {
    if (!this.#transaction.isOver) this.#transaction.cell.waitsFor(what);
  }

  measured(rttMs: number, processingMs: number): void {
    if (!this.#transaction.isOver) this.#transaction.cell.measured(rttMs, processingMs);
  }

  /**
   * Gives access to `ctx.local`. Watches are notified now, in case the action goes on to await something, and again
   * when the action ends.
   */
  #openLocal(): Transaction["activation"] {
    const { activation } = this.#transaction;
    this.#transaction.hasLocal = true;
    this.#parts.onLocal(activation.name);
    return activation;
  }

  #openState(): Transaction {
    const transaction = this.#transaction;
    transaction.checkOpen();
    transaction.run?.changes?.onStateAccess();
    transaction.hasState = true;
    return transaction;
  }
}

/** Sends the calls of the handles that an action gets. */
class ActionCaller implements Caller {
  readonly signal: AbortSignal | undefined;
  readonly #parts: ContextParts;
  readonly #transaction: Transaction;

  constructor(parts: ContextParts, transaction: Transaction) {
    this.signal = transaction.signal;
    this.#parts = parts;
    this.#transaction = transaction;
  }

  newId(): string {
    return this.#parts.newId();
  }

  async ask(target: number, call: Call, options: AskOptions): Promise<Answer> {
    const parts = this.#parts;
    const transaction = this.#transaction;
    const run = runOf(parts, transaction);
    if (typeof actionOf(withoutHeader(call)) === "number") return this.#pull(target, call, options);
    // Copy the arguments, because the call is sent later, and the action may change them before that.
    const { codec } = parts.thread;
    const copy = call.every(isPrimitive) ? call : codec.decodeOwn(codec.encode(call, "message"));
    return {
      state: 1,
      value: await perform(run, calling(parts, run, target, copy as Call, options)),
    };
  }

  /**
   * Reads from another agent's stream. A stream cannot be continued after a crash, so its values are not recorded in
   * the history.
   */
  async #pull(target: number, call: Call, options: AskOptions): Promise<Answer> {
    const transaction = this.#transaction;
    transaction.waits.open++;
    try {
      const answer = await this.#parts.largeArguments.ask(transaction.cell, target, call, options);
      const large = largeReplyOf(answer);
      return large === undefined ? answer : await fetchedAnswer(this.#parts, target, large);
    } finally {
      transaction.endWait();
    }
  }

  oneWay(target: number, call: Call, given: Omit<OneWayOptions, "oneWay">): void {
    const { thread } = this.#parts;
    const { priority = DEFAULT_PRIORITY, signal } = given;
    signal?.throwIfAborted();
    this.#transaction.checkOpen();
    const durable = thread.journal !== undefined;
    // Only a plain send may use the fast path, which skips the check of the target's mailbox that every overflow policy
    // but "block" needs.
    const isPlain =
      priority === DEFAULT_PRIORITY && thread.plan.bounds.overflow[priority] === "block";
    const options = !isPlain ? { durable, priority } : durable ? DURABLE_CALL : undefined;
    checkTellOptions(options);
    const large = largeArgumentsOf(thread, call);
    const message = large
      ? withStoredArguments(call, this.#transaction.addLargeArguments(large))
      : call;
    this.#transaction.addSend(pendingSend(thread, target, message, options, true));
  }
}

/**
 * Checks and copies a message that is sent at the commit. Throws if it cannot be sent. A call from a handle (`isTuple`)
 * with only primitive arguments is not copied, because nothing can change it.
 */
function pendingSend(
  { codec, plan }: NamedThread,
  target: number,
  given: unknown,
  options: TellOptions | undefined,
  isTuple: boolean,
): PendingSend {
  const bytes = codec.encode(given, "message");
  if (bytes > plan.maxPayloadBytes) throw new PayloadTooLargeError(bytes, plan.maxPayloadBytes);
  const message = isTuple && (given as Call).every(isPrimitive) ? given : codec.decodeOwn(bytes);
  return { target, message, options, bytes, isTuple };
}

function isPrimitive(value: unknown): boolean {
  return typeof value === "string" || typeof value === "number" || typeof value === "boolean";
}

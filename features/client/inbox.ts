/** Handles one agent's messages, each once by its id, and measures the profile that its heartbeats carry. */

import { MeshError } from "../../base/api/actor/errors.ts";
import { asDetail, type Conflict, isConflict } from "../../base/api/actor/result.ts";
import type { ActedFrame, DeviceFrame, MessageFrame } from "../../base/api/protocol/frames.ts";
import type { HeartbeatRecord } from "../../base/api/protocol/heartbeat.ts";
import { reviveValues } from "../../base/api/protocol/typed-json.ts";
import { evictOldest } from "../../base/coordination/primitives/bounded-map.ts";
import type { AgentOptions, DeviceContext } from "./api.ts";
import { toWire } from "./errors.ts";
import type { HandlerScope } from "./handler-scope.ts";
import { type Steps, stepsOf } from "./handlers.ts";
import type { SleepWatch } from "./sleep-watch.ts";
import { at, type Timing } from "./timers.ts";

/** Finished messages whose answers are kept, for when the mesh sends one again. */
const REMEMBERED = 256;
/** Messages that may be preparing, waiting for T or acting. */
const MAX_OPEN = 1_024;
/** The processing time is the median of this many recent messages. */
const SAMPLES = 15;
/** A report takes longer than most acts, so it waits this long for the other acts of its T, ms. */
const REPORT_DELAY_MS = 20;

/** An agent's end of the connection. */
export interface Outlet extends Timing {
  readonly sleeps: SleepWatch;
  readonly scope: HandlerScope;
  /** Throws if the frame cannot be encoded. */
  encode(frame: DeviceFrame): string;
  /** Drops the frame while the agent is offline. */
  send(text: string): void;
}

interface OpenMessage {
  frame: MessageFrame;
  /** How long the device may have slept in all when `frame` arrived, ms. */
  sleptMs: number;
  /** A handler has been called. */
  hasBegun: boolean;
  /** It may have had its effect. What only prepares a timed act has none. */
  hasEffect: boolean;
  readonly answers: string[];
  isCancelled: boolean;
  /** Made when a handler reads its signal, because that takes longer than most handlers. */
  abort?: AbortController;
  /** Set while the message waits for the time of a step. Ends the wait. */
  wake?: (() => void) | undefined;
  /** Set while the report of its act waits. Sends it at once. */
  report?: () => void;
}

/** The messages of one agent. */
export class DeviceInbox {
  readonly #agent: AgentOptions;
  readonly #outlet: Outlet;
  readonly #open = new Map<string, OpenMessage>();
  readonly #finished = new Map<string, readonly string[]>();
  readonly #durationsMs: number[] = [];
  /** The open messages that run one at a time, in order. */
  #queue: OpenMessage[] = [];
  #preparing = 0;

  constructor(agent: AgentOptions, outlet: Outlet) {
    this.#agent = agent;
    this.#outlet = outlet;
  }

  /** Handles a new message. For a known one, repeats the answers so far and takes the new times. */
  deliver(frame: MessageFrame): void {
    const open = this.#open.get(frame.id);
    const answers = open?.answers ?? this.#finished.get(frame.id);
    if (answers === undefined) return void this.#handle(frame);
    for (const text of answers) this.#outlet.send(text);
    if (open === undefined) return;
    open.frame = frame;
    open.sleptMs = this.#outlet.sleeps.check();
    open.wake?.();
  }

  /** Aborts a message's signal, and prevents its act. */
  cancel(id: string): void {
    // It is too late for a message that has been acted on, which its report finishes.
    this.#open.get(id)?.report?.();
    const open = this.#open.get(id);
    if (open === undefined) return;
    // A retry of its operation has the same id, and so has an occurrence that replaces it.
    this.#finish(open, open.hasEffect);
    open.isCancelled = true;
    open.abort?.abort();
    open.wake?.();
  }

  /** Whether the message is unfinished. */
  has(id: string): boolean {
    return this.#open.has(id);
  }

  /** The id of the unfinished message whose handler is the caller, if any. */
  callingId(): string | undefined {
    const open = this.#outlet.scope.getStore() as OpenMessage | undefined;
    return open && this.#open.get(open.frame.id) === open ? open.frame.id : undefined;
  }

  /** Sends the reports that wait. */
  flush(): void {
    for (const open of this.#open.values()) open.report?.();
  }

  /** Cancels all messages. */
  close(): void {
    for (const id of this.#open.keys()) this.cancel(id);
  }

  /** The heartbeat record of this agent, under its number on the connection. */
  profile(agent: number): HeartbeatRecord {
    const sorted = [...this.#durationsMs].sort((a, b) => a - b);
    return {
      agent,
      processingMs: sorted[sorted.length >> 1] ?? Number.NaN,
      queueDepth: this.#preparing + Math.max(0, this.#agent.queueDepth?.() || 0),
    };
  }

  async #handle(frame: MessageFrame): Promise<void> {
    const { agent, id } = frame;
    const { clock, sleeps, scope } = this.#outlet;
    const open: OpenMessage = {
      frame,
      sleptMs: sleeps.check(),
      hasBegun: false,
      hasEffect: false,
      answers: [],
      isCancelled: false,
    };
    const { kind, key } = this.#agent;
    const run = (step: Steps["act"], prepared?: unknown): unknown => {
      const ctx: DeviceContext = {
        kind,
        key,
        id,
        from: frame.from,
        atMs: open.frame.at,
        prepared,
        get signal() {
          open.abort ??= new AbortController();
          if (open.isCancelled) open.abort.abort();
          return open.abort.signal;
        },
      };
      return scope.run(open, () => step?.(ctx));
    };
    this.#open.set(id, open);
    if (frame.queued) this.#queue.push(open);
    else if (frame.at === undefined && !frame.urgent) this.#restartQueue(open);
    try {
      if (this.#open.size > MAX_OPEN)
        throw new MeshError("MESH_DEVICE_BUSY", `the device has ${MAX_OPEN} unfinished messages`);
      while (this.#queue.indexOf(open) > 0)
        await new Promise<void>((resolve) => {
          open.wake = resolve;
        });
      reviveValues(frame);
      const steps = stepsOf(this.#agent, frame);
      for (const untilMs of this.#waits(open, "prepareAt")) await this.#wait(open, untilMs);
      open.hasBegun = true;
      open.hasEffect = frame.at === undefined || !frame.act || steps.act === undefined;
      const fromMs = clock.nowMs();
      const prepared = steps.prepare && (await this.#prepare(() => run(steps.prepare)));
      const processingMs = clock.nowMs() - fromMs;
      if (this.#durationsMs.push(processingMs) > SAMPLES) this.#durationsMs.shift();
      if (isConflict(prepared)) return this.#answerConflict(open, prepared);
      const value = steps.isLocal ? undefined : prepared;
      // Without T or a preparation, the report of the act says it all.
      if (steps.prepare || (frame.at !== undefined && !frame.skipReady))
        this.#answer(open, this.#outlet.encode({ type: "ready", agent, id, value, processingMs }));
      if (!frame.act) return this.#finish(open);
      for (const untilMs of this.#waits(open, "at")) await this.#wait(open, untilMs);
      open.hasEffect = true;
      const beganMs = clock.nowMs();
      const result = await run(steps.act, prepared);
      throwIfCancelled(open);
      if (isConflict(result)) return this.#answerConflict(open, result);
      this.#report(open, { type: "acted", agent, id, at: beganMs, value: result });
    } catch (error) {
      this.#fail(open, error);
    }
  }

  /** The mesh waits for no earlier message, so a handler that hangs must not hold up the later ones. */
  #restartQueue(first: OpenMessage): void {
    // Those that wait are kept in order, because a mesh that has restarted may send them again.
    this.#queue = [...this.#queue.filter(({ hasBegun }) => !hasBegun), first];
    this.#queue[0].wake?.();
  }

  #report(open: OpenMessage, frame: ActedFrame): void {
    // An object could change while the report waits.
    const text = typeof frame.value === "object" ? this.#outlet.encode(frame) : undefined;
    const send = (): void => {
      cancel?.();
      try {
        this.#answer(open, text ?? this.#outlet.encode(frame));
        this.#finish(open);
      } catch (error) {
        this.#fail(open, error);
      }
    };
    const cancel =
      open.frame.at === undefined ? undefined : this.#outlet.after(REPORT_DELAY_MS, send);
    if (cancel === undefined) send();
    else open.report = send;
  }

  #answerConflict(open: OpenMessage, result: Conflict): void {
    const { agent, id } = open.frame;
    const conflict = asDetail(result.conflict);
    const error = { code: "MESH_CONFLICT", message: conflict.type };
    this.#answer(open, this.#outlet.encode({ type: "failed", agent, id, error, conflict }));
    this.#finish(open);
  }

  #fail(open: OpenMessage, error: unknown): void {
    if (open.isCancelled) return;
    const { agent, id } = open.frame;
    this.#answer(open, this.#outlet.encode({ type: "failed", agent, id, error: toWire(error) }));
    this.#finish(open);
  }

  async #prepare(run: () => unknown): Promise<unknown> {
    this.#preparing++;
    try {
      return await run();
    } finally {
      this.#preparing--;
    }
  }

  /**
   * The times to wait for, until a step is due and has not expired even if the device has slept since it got the message.
   * Throws if the message has been cancelled, or has certainly expired.
   */
  *#waits(open: OpenMessage, step: "prepareAt" | "at"): Iterable<number> {
    for (;;) {
      throwIfCancelled(open);
      const sleptMs = this.#outlet.sleeps.check() - open.sleptMs;
      const nowMs = this.#outlet.clock.nowMs();
      const dueMs = open.frame[step] ?? nowMs;
      const untilMs = open.frame.until ?? Number.POSITIVE_INFINITY;
      if (nowMs > untilMs)
        throw new MeshError(
          "MESH_EXPIRED",
          `the message expired ${Math.ceil(nowMs - untilMs)} ms ago`,
        );
      if (nowMs < dueMs) yield dueMs;
      else if (nowMs + sleptMs > untilMs) yield untilMs + 1;
      else return;
    }
  }

  /** New times and a cancellation end the wait early. */
  #wait(open: OpenMessage, untilMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        open.wake = undefined;
        cancelTimer();
        stopPolling();
        resolve();
      };
      const cancelTimer = at(this.#outlet, untilMs, wake);
      const stopPolling = this.#outlet.sleeps.poll();
      open.wake = wake;
    });
  }

  #answer(open: OpenMessage, text: string): void {
    throwIfCancelled(open);
    open.answers.push(text);
    this.#outlet.send(text);
  }

  #finish(open: OpenMessage, isRemembered = true): void {
    const { id } = open.frame;
    this.#open.delete(id);
    if (isRemembered) evictOldest(this.#finished.set(id, open.answers), REMEMBERED);
    const place = this.#queue.indexOf(open);
    if (place >= 0) this.#queue.splice(place, 1);
    if (place === 0) this.#queue[0]?.wake?.();
  }
}

function throwIfCancelled({ isCancelled }: OpenMessage): void {
  if (isCancelled) throw new Error("the message was cancelled");
}

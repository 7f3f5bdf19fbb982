/** Handles one agent's messages, each once by its id, and measures the profile that its heartbeats carry. */
import { MeshError } from "../api/actor/errors.ts";
import type { Clock } from "../api/actor/ports.ts";
import { evictOldest } from "../coordination/bounded-map.ts";
import type { ActedFrame, DeviceFrame, MessageFrame } from "../protocol/frames.ts";
import type { HeartbeatRecord } from "../protocol/heartbeat.ts";
import type { AgentOptions, DeviceContext } from "./api.ts";
import { toWire } from "./errors.ts";
import { type Steps, stepsOf } from "./handlers.ts";
import { after, at, type Cancel } from "./timers.ts";

/** Finished messages whose answers are kept, for when the mesh sends one again. */
const REMEMBERED = 256;
/** Messages that may be preparing, waiting for T or acting. */
const MAX_OPEN = 1_024;
/** The processing time is the median of this many recent messages. */
const SAMPLES = 15;
/** A report takes longer than most acts, so it waits this long for the other acts of its T, ms. */
const REPORT_DELAY_MS = 20;

/** An agent's end of the connection. */
export interface Outlet {
  readonly clock: Clock;
  /** Throws if the frame cannot be encoded. */
  encode(frame: DeviceFrame): string;
  /** Drops the frame while the agent is offline. */
  send(text: string): void;
}

interface OpenMessage {
  frame: MessageFrame;
  readonly answers: string[];
  readonly abort: AbortController;
  /** Set while the message waits for T. */
  waiting?: { cancel: Cancel; readonly resume: () => void } | undefined;
  /** Set while the report of its act waits. Sends it at once. */
  report?: () => void;
}

/** The messages of one agent. */
export class Inbox {
  readonly #agent: AgentOptions;
  readonly #outlet: Outlet;
  readonly #open = new Map<string, OpenMessage>();
  readonly #finished = new Map<string, readonly string[]>();
  readonly #durationsMs: number[] = [];
  #preparing = 0;

  constructor(agent: AgentOptions, outlet: Outlet) {
    this.#agent = agent;
    this.#outlet = outlet;
  }

  /** Handles a new message. For a known one, repeats the answers so far and moves its act to the new T. */
  deliver(frame: MessageFrame): void {
    const open = this.#open.get(frame.id);
    const answers = open?.answers ?? this.#finished.get(frame.id);
    if (answers === undefined) return void this.#handle(frame);
    for (const text of answers) this.#outlet.send(text);
    if (open === undefined) return;
    open.frame = frame;
    if (open.waiting === undefined) return;
    open.waiting.cancel();
    open.waiting.cancel = at(this.#outlet.clock, frame.at ?? 0, open.waiting.resume);
  }

  /** Aborts a message's signal, and prevents its act. */
  cancel(id: string): void {
    // It is too late for a message that has been acted on, which its report finishes.
    this.#open.get(id)?.report?.();
    const open = this.#open.get(id);
    if (open === undefined) return;
    open.waiting?.cancel();
    this.#finish(open);
    open.abort.abort();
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
    const { clock } = this.#outlet;
    const open: OpenMessage = { frame, answers: [], abort: new AbortController() };
    const { signal } = open.abort;
    const { kind, key } = this.#agent;
    const context = (prepared?: unknown): DeviceContext => {
      return { kind, key, id, from: frame.from, atMs: open.frame.at, prepared, signal };
    };
    this.#open.set(id, open);
    try {
      if (this.#open.size > MAX_OPEN)
        throw new MeshError("MESH_DEVICE_BUSY", `the device has ${MAX_OPEN} unfinished messages`);
      const steps = stepsOf(this.#agent, frame);
      const fromMs = this.#begin(open);
      const prepared = await this.#prepare(steps, context());
      const processingMs = clock.nowMs() - fromMs;
      if (this.#durationsMs.push(processingMs) > SAMPLES) this.#durationsMs.shift();
      const value = steps.isLocal ? undefined : prepared;
      this.#answer(open, this.#outlet.encode({ type: "ready", agent, id, value, processingMs }));
      if (!frame.act) return this.#finish(open);
      await this.#untilT(open);
      const beganMs = this.#begin(open);
      const result = await steps.act?.(context(prepared));
      signal.throwIfAborted();
      this.#report(open, { type: "acted", agent, id, at: beganMs, value: result });
    } catch (error) {
      this.#fail(open, error);
    }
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
    const cancel = open.frame.at === undefined ? undefined : after(REPORT_DELAY_MS, send);
    if (cancel === undefined) send();
    else open.report = send;
  }

  #fail(open: OpenMessage, error: unknown): void {
    if (open.abort.signal.aborted) return;
    const { agent, id } = open.frame;
    this.#answer(open, this.#outlet.encode({ type: "failed", agent, id, error: toWire(error) }));
    this.#finish(open);
  }

  async #prepare(steps: Steps, ctx: DeviceContext): Promise<unknown> {
    this.#preparing++;
    try {
      return await steps.prepare?.(ctx);
    } finally {
      this.#preparing--;
    }
  }

  /** Never resolves if the message is cancelled meanwhile. */
  async #untilT(open: OpenMessage): Promise<void> {
    const { clock } = this.#outlet;
    const atMs = open.frame.at;
    if (atMs === undefined || atMs <= clock.nowMs()) return;
    await new Promise<void>((resume) => {
      open.waiting = { cancel: at(clock, atMs, resume), resume };
    });
    open.waiting = undefined;
  }

  /** The time at which a step begins. Throws if the message has been cancelled or has expired. */
  #begin({ frame, abort }: OpenMessage): number {
    abort.signal.throwIfAborted();
    const nowMs = this.#outlet.clock.nowMs();
    const lateMs = nowMs - (frame.until ?? nowMs);
    if (lateMs <= 0) return nowMs;
    throw new MeshError("MESH_EXPIRED", `the message expired ${Math.ceil(lateMs)} ms ago`);
  }

  #answer(open: OpenMessage, text: string): void {
    open.abort.signal.throwIfAborted();
    open.answers.push(text);
    this.#outlet.send(text);
  }

  #finish({ frame, answers }: OpenMessage): void {
    this.#open.delete(frame.id);
    this.#finished.set(frame.id, answers);
    evictOldest(this.#finished, REMEMBERED);
  }
}

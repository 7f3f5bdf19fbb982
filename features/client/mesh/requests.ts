import { MeshError } from "../../../base/api/actor/errors.ts";
import type { AnswerFrame } from "../../../base/api/protocol/client-frames.ts";
import type { Cancel } from "../timers.ts";
import type { MeshConnection } from "./connection.ts";

/** Requests that may be unfinished. */
const MAX_OPEN = 100_000;

/** A call, stream or subscription. */
export interface Request {
  /** Only for a call, which counts toward the server's `maxCalls`: its agent. */
  readonly callee?: string;
  /** Only for a stream: its agent, whose requests keep their order. */
  readonly agent?: string;
  /** A subscription that was open. It is sent first, so that the server keeps results behind the missed events. */
  readonly resumes?: boolean;
  /**
   * Its frame for this connection. What it throws ends the request. `lostMs`: it was sent before, on a connection that
   * last worked at that `elapsedMs`.
   */
  frame(id: number, lostMs: number | undefined): string;
  receive(frame: AnswerFrame): void;
  /** It cannot be sent, or the client has closed. */
  fail(error: unknown): void;
}

interface Entry {
  readonly request: Request;
  /** It was sent on this connection. */
  isSent: boolean;
  lostMs: number | undefined;
  /** Set when it is cancelled. It then stays until the server has confirmed that. */
  onConfirmed: (() => void) | undefined;
}

/** Sends requests in order, and again on each new connection, until they have finished. */
export class Requests {
  readonly connection: MeshConnection;
  readonly #entries = new Map<number, Entry>();
  /** By agent, the calls that have been sent, in order. */
  readonly #unanswered = new Map<string, number[]>();
  /** Ids to send, from `#head` on. */
  #queue: number[] = [];
  #head = 0;
  #lastId = 0;
  #sentCalls = 0;
  #closed: Error | undefined;

  constructor(connection: MeshConnection) {
    this.connection = connection;
  }

  /** No call of this agent up to the returned id will be resent, so the agent can forget their results. */
  settled(agent: string): number {
    return (this.#unanswered.get(agent) as number[])[0] - 1;
  }

  /** Returns the request's id, and calls none of its methods but `frame`. Throws MESH_CALL_LIMIT, or why it has closed. */
  add(request: Request): number {
    if (this.#closed) throw this.#closed;
    if (this.#entries.size >= MAX_OPEN)
      throw new MeshError("MESH_CALL_LIMIT", `${MAX_OPEN} calls are unanswered; await some`);
    const id = ++this.#lastId;
    this.#entries.set(id, { request, isSent: false, lostMs: undefined, onConfirmed: undefined });
    this.#enqueue(id);
    return id;
  }

  /** Forgets a request that the server has ended. */
  remove(id: number): void {
    const entry = this.#entries.get(id);
    this.#delete(id);
    entry?.onConfirmed?.();
    if (entry?.isSent && entry.request.callee) this.#sentCalls--;
    this.#sendWaiting();
  }

  /** Makes the server end a request. Resolves when it has, or cannot be reached. */
  cancel(id: number): Promise<void> {
    const entry = this.#entries.get(id);
    return new Promise((resolve) => {
      if (entry === undefined || entry.onConfirmed) return resolve();
      entry.onConfirmed = resolve;
      const { callee, agent = callee } = entry.request;
      const isHeld = agent !== undefined && this.connection.uploads?.drop(id, agent);
      if (entry.lostMs === undefined && (isHeld || !entry.isSent)) this.remove(id);
      else if (entry.isSent) this.connection.send(`["cancel",${id}]`);
      else resolve();
    });
  }

  /** Sends a request that the server has ended again after `delayMs`, or on the next connection. Not for calls. */
  retry(id: number, delayMs: number): Cancel {
    (this.#entries.get(id) as Entry).isSent = false;
    return this.connection.timing.after(delayMs, () => this.#enqueue(id));
  }

  receive(frame: AnswerFrame): void {
    const entry = this.#entries.get(frame[1]);
    if (entry?.onConfirmed === undefined) entry?.request.receive(frame);
    // A stream's own last frame may cross the cancel frame, and is then taken for its answer.
    else if (frame[0] === "result" || frame[0] === "error") this.remove(frame[1]);
  }

  online(): void {
    const rank = (id: number): number => (this.#entries.get(id)?.request.resumes ? 0 : 1);
    this.#queue = [...this.#entries.keys()].sort((a, b) => rank(a) - rank(b));
    this.#head = this.#sentCalls = 0;
    this.#sendWaiting();
  }

  offline(): void {
    const held = new Set(this.connection.uploads?.heldIds);
    for (const [id, entry] of this.#entries) {
      if (entry.isSent && !held.has(id)) entry.lostMs ??= this.connection.servedMs;
      entry.isSent = false;
      entry.onConfirmed?.();
    }
  }

  /** Fails all requests, and all later ones. */
  close(error: Error): void {
    const entries = [...this.#entries.values()];
    this.#closed = error;
    this.#entries.clear();
    for (const { request, onConfirmed } of entries)
      if (onConfirmed) onConfirmed();
      else request.fail(error);
  }

  #delete(id: number): void {
    const callee = this.#entries.get(id)?.request.callee ?? "";
    const ids = this.#unanswered.get(callee) ?? [];
    const index = ids.indexOf(id);
    this.#entries.delete(id);
    if (index >= 0 && ids.length === 1) this.#unanswered.delete(callee);
    else if (index >= 0) ids.splice(index, 1);
  }

  #enqueue(id: number): void {
    if (this.connection.welcome) this.#queue.push(id);
    this.#sendWaiting();
  }

  #sendWaiting(): void {
    const { welcome, uploads } = this.connection;
    for (; welcome && this.#head < this.#queue.length; this.#head++) {
      const id = this.#queue[this.#head];
      const entry = this.#entries.get(id);
      if (entry === undefined || entry.isSent) continue;
      const { request, lostMs, onConfirmed } = entry;
      if (request.callee && this.#sentCalls >= welcome.maxCalls) break;
      if (request.callee && lostMs === undefined) {
        const ids = this.#unanswered.get(request.callee);
        if (ids === undefined) this.#unanswered.set(request.callee, [id]);
        // It is there already if a connection was lost during its upload.
        else if (id > ids[ids.length - 1]) ids.push(id);
      }
      try {
        const text = onConfirmed ? `["cancel",${id}]` : request.frame(id, lostMs);
        checkSize(text, welcome.maxMessageBytes);
        const { callee, agent = callee } = request;
        if (uploads && agent !== undefined) uploads.send(id, agent, text);
        else this.connection.send(text);
        entry.isSent = true;
        if (request.callee) this.#sentCalls++;
      } catch (error) {
        this.#delete(id);
        queueMicrotask(() => request.fail(error));
      }
    }
    if (2 * this.#head <= this.#queue.length) return;
    this.#queue = this.#queue.slice(this.#head);
    this.#head = 0;
  }
}

function checkSize(frame: string, maxBytes: number): void {
  // A character takes at most three bytes.
  if (3 * frame.length < maxBytes) return;
  const bytes = new TextEncoder().encode(`[${frame}]`).length;
  if (bytes <= maxBytes) return;
  const text = `the request is ${bytes} bytes, and the server accepts at most ${maxBytes} (limits.maxMessageBytes)`;
  throw new MeshError("MESH_PAYLOAD_TOO_LARGE", text);
}

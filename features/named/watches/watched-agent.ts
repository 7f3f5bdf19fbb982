import type { WatchRequest } from "../../../actors/thread/control-requests.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { errorIn } from "../../../base/api/named/call.ts";
import type { WatchListener } from "../../../base/api/named/client-port.ts";
import type { Edit } from "../../../base/api/protocol/edits.ts";
import { backOffMs } from "../../../base/platform/back-off.ts";
import { isTransient } from "../events/hub.ts";
import { forbidden } from "../users.ts";
import { RENEW_MS, type WatchReply, type WatchReport } from "./protocol.ts";
import { ReadResult } from "./read-result.ts";
import type { WatchHub } from "./watch-hub.ts";

const RETRY = { firstMs: 20, mostMs: 2000 };
const LOAD_POLL = { firstMs: 2, mostMs: 250 };
/** An outage is reported to the watchers as an error once it has lasted this long, ms. */
const PATIENCE_MS = 20_000;
/**
 * A watched read may be what crashes its worker. After this many restarts during requests, retries back off by
 * `AFTER_RESTARTS`.
 */
const MAX_RESTARTS = 3;
const AFTER_RESTARTS = { firstMs: 10_000, mostMs: 600_000 };
/** Bytes that a watcher needs in a request in addition to its call and origin: its id and their headers. */
const ENTRY_BYTES = 24;

type News = Pick<WatchRequest, "added" | "removed">;

/** One watch, as the main thread keeps it. */
export interface WatchMember {
  readonly id: number;
  /** The client's session. Answers to that session's calls are held back until this watch shows their changes. */
  readonly session: string;
  readonly action: string;
  /** The encoded call of the read, and the encoded user. */
  readonly call: Uint8Array;
  readonly origin: Uint8Array;
  readonly listener: WatchListener;
  view: number | undefined;
  /** The result or error that the listener got last. */
  shown: ReadResult | Error | undefined;
}

/** Keeps a hub's watches of one agent up to date, with one request at a time. */
export class WatchedAgent {
  readonly members: Map<number, WatchMember> = new Map();
  readonly #agent: string;
  readonly #hub: WatchHub;
  /** The number of watches of each session. */
  readonly #sessions = new Map<string, number>();
  /** The added watchers, and the ids of removed ones, that the worker has not been told about yet. */
  #added = new Set<WatchMember>();
  #removed: number[] = [];
  #views = new Map<number, ReadResult | Error>();
  /** The id of the last request that was answered; 0 makes the worker discard its watchers and start again. */
  #after = 0;
  /** Resolvers for held-back answers. Each waits for a request that began after its answer arrived. */
  #waiting: (() => void)[] = [];
  #isDue = false;
  #isAsking = false;
  /** The error that the watchers were given for the current outage; undefined if there is none. */
  #outage: Error | undefined;
  #restarts = 0;
  /** Ends the present wait. */
  #wake: (() => void) | undefined;
  #isPausing = false;
  #isClosed = false;

  constructor(agent: string, hub: WatchHub) {
    this.#agent = agent;
    this.#hub = hub;
    // Start in a microtask, so that the first watchers have been added by then.
    queueMicrotask(() => void this.#run());
  }

  add(member: WatchMember): void {
    this.members.set(member.id, member);
    this.#added.add(member);
    this.#sessions.set(member.session, (this.#sessions.get(member.session) ?? 0) + 1);
    this.refresh();
  }

  remove(member: WatchMember): void {
    if (!this.members.delete(member.id)) return;
    if (!this.#added.delete(member)) this.#removed.push(member.id);
    const left = (this.#sessions.get(member.session) as number) - 1;
    if (left === 0) this.#sessions.delete(member.session);
    else this.#sessions.set(member.session, left);
    this.refresh();
  }

  /** Asks the worker soon. */
  refresh(): void {
    this.#isDue = true;
    if (this.#isPausing) this.#wake?.();
  }

  /** Resolves when a session's watches show every commit so far, or an outage. Undefined if there is no need to wait. */
  current(session: string): Promise<void> | undefined {
    if (!this.#sessions.has(session) || this.#outage !== undefined) return undefined;
    this.refresh();
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** The agent has a new worker, which knows no watches and will not answer an earlier request. */
  onRestart(): void {
    this.#isDue = true;
    if (this.#restarts >= MAX_RESTARTS && !this.#isAsking) return;
    if (this.#isAsking) this.#restarts++;
    this.#wake?.();
  }

  close(): void {
    this.#isClosed = true;
    this.#wake?.();
    this.#release(this.#waiting.length);
  }

  async #run(): Promise<void> {
    const { clock } = this.#hub.parts.main.thread.ports;
    let [failures, sinceMs] = [0, 0];
    while (!this.#isClosed && (this.members.size > 0 || this.#after !== 0)) {
      if (failures === 0) sinceMs = clock.nowMs();
      try {
        await this.#update();
        failures = 0;
        this.#restarts = 0;
        if (this.members.size === 0) break;
        this.#isPausing = true;
        if (!this.#isDue) await this.#sleep(RENEW_MS);
        this.#isPausing = false;
      } catch (error) {
        this.#forgetWorker();
        const restarts = this.#restarts - MAX_RESTARTS + 1;
        if (restarts > 0 || !isTransient(error) || clock.nowMs() - sinceMs >= PATIENCE_MS)
          this.#report(error as Error);
        const delayMs =
          restarts > 0 ? backOffMs(AFTER_RESTARTS, restarts) : backOffMs(RETRY, ++failures);
        if (!this.#isClosed) await this.#sleep(delayMs);
      }
    }
    this.close();
    this.#hub.onIdle(this.#agent);
  }

  /** Asks until the worker knows all watchers, and has evaluated them. */
  async #update(): Promise<void> {
    const waiting = this.#waiting.length;
    let loading: Promise<unknown> | undefined;
    for (let polls = 0; ;) {
      const news = this.#takeNews();
      const isLast = this.#added.size === 0;
      const reply = await this.#ask(news);
      if (reply.status === "changed") this.#take(reply.report as Uint8Array);
      else if (reply.status === "forgotten") this.#forgetWorker();
      else if (reply.status === "unloaded") {
        // Keep polling during the load: the load call may wait behind a long action, although that action has already
        // loaded the agent.
        loading ??= this.#hub.load(this.#agent).finally(() => {
          loading = undefined;
        });
        await this.#sleep(backOffMs(LOAD_POLL, ++polls), loading);
        if (!this.#isClosed) continue;
      }
      if (this.#isClosed || (isLast && reply.status !== "forgotten") || this.members.size === 0)
        break;
    }
    this.#outage = undefined;
    this.#release(waiting);
    this.#isDue ||= this.#waiting.length + this.#added.size + this.#removed.length > 0;
  }

  /** Removes and returns as many of the unreported added and removed watchers as fit in one request. */
  #takeNews(): News {
    const { roomBytes } = this.#hub;
    const removed = this.#removed.splice(0, roomBytes / ENTRY_BYTES);
    const added: WatchRequest["added"][number][] = [];
    let bytes = removed.length * ENTRY_BYTES;
    for (const member of this.#added) {
      bytes += ENTRY_BYTES + member.call.length + member.origin.length;
      if (bytes > roomBytes && added.length + removed.length > 0) break;
      added.push([member.id, member.call, member.origin]);
      this.#added.delete(member);
    }
    return { added, removed };
  }

  async #ask(news: News): Promise<WatchReply> {
    const id = this.#hub.newId();
    this.#isDue = false;
    this.#isAsking = true;
    try {
      const reply = await new Promise<WatchReply>((resolve, reject) => {
        const text = `the worker of ${this.#agent} has restarted while it ran a watched read`;
        this.#wake = () => reject(new MeshError("MESH_UNDELIVERABLE", text));
        this.#hub
          .ask({ agent: this.#agent, id, after: this.#after, ...news })
          .then(resolve, reject);
      });
      this.#after = id;
      return reply;
    } finally {
      this.#isAsking = false;
    }
  }

  #take(bytes: Uint8Array): void {
    const { codec } = this.#hub.parts;
    const { views, moved, refused } = codec.decode(bytes) as WatchReport;
    const earlier = this.#views;
    this.#views = new Map();
    for (const { id, edits, error } of views) {
      const old = earlier.get(id);
      const base = old instanceof ReadResult ? old : undefined;
      const result = edits
        ? new ReadResult(base, codec.decode(edits) as Edit[])
        : error && errorIn(error);
      this.#views.set(id, result ?? (old as ReadResult | Error));
    }
    for (const id of refused) {
      const member = this.members.get(id);
      if (member === undefined) continue;
      this.remove(member);
      member.listener.onEnd(forbidden(this.#agent, member.action));
    }
    for (const [id, view] of moved) {
      const member = this.members.get(id);
      if (member !== undefined) member.view = view;
    }
    for (const member of this.members.values())
      if (member.view !== undefined) show(member, this.#views.get(member.view));
  }

  /** Assumes that the worker knows nothing, so that the next request sends all watchers again. */
  #forgetWorker(): void {
    this.#after = 0;
    this.#added = new Set(this.members.values());
    this.#removed = [];
    this.#views.clear();
    for (const member of this.#added) member.view = undefined;
  }

  #report(error: Error): void {
    if (this.#isClosed) return;
    this.#outage ??= error;
    for (const member of this.members.values()) show(member, this.#outage);
    this.#release(this.#waiting.length);
  }

  #release(count: number): void {
    for (const resolve of this.#waiting.splice(0, count)) resolve();
  }

  /** Waits for `delayMs`, or until `#wake` is called or `work` settles. */
  #sleep(delayMs: number, work?: Promise<unknown>): Promise<unknown> {
    let cancel: () => void;
    return new Promise((resolve, reject) => {
      this.#wake = () => resolve(undefined);
      cancel = this.#hub.parts.later(delayMs, this.#wake);
      work?.then(resolve, reject);
    }).finally(() => cancel());
  }
}

function show(member: WatchMember, result: ReadResult | Error | undefined): void {
  if (result === undefined || result === member.shown) return;
  member.shown = result;
  member.listener.onResult(result);
}

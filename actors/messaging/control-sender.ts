import type { Priority } from "../../base/api/actor/context.ts";
import { MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type { Outbox } from "../sending/outbox.ts";
import { addressIn } from "../thread/addresses.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { Request } from "../thread/control-requests.ts";
import type { PendingAsks } from "./pending-asks.ts";

/** Timeout of a control request, ms. */
export const REQUEST_MS = 10_000;

/** Sends main's control requests to workers. */
export class ControlSender {
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;
  readonly #asks: PendingAsks;
  readonly #isHalted: () => boolean;

  constructor(thread: ThreadContext, outbox: Outbox, asks: PendingAsks, isHalted: () => boolean) {
    this.#thread = thread;
    this.#outbox = outbox;
    this.#asks = asks;
    this.#isHalted = isHalted;
  }

  /** Sends a request to the worker of `target`; undefined on a timeout. MeshError MESH_REQUEST if the request fails. */
  ask(target: number, request: Request, timeoutMs: number): Promise<unknown> {
    return this.#ask(target, timeoutMs, (id) => this.#outbox.posts.control(target, id, request));
  }

  /** Like {@link ask}, but the request goes to `worker`, which had `target` until its sector left this node. */
  askWorker(worker: number, target: number, request: Request, timeoutMs: number): Promise<unknown> {
    const { posts } = this.#outbox;
    return this.#ask(target, timeoutMs, (id) => posts.controlWorker(worker, target, id, request));
  }

  async #ask(target: number, timeoutMs: number, send: (id: number) => void): Promise<unknown> {
    const answer = await this.#send(timeoutMs, send);
    if (answer.state !== 1) return undefined;
    const value = (answer.value ?? {}) as { error?: string };
    if (value.error === undefined) return value;
    const address = addressIn(this.#thread.view, target);
    throw new MeshError("MESH_REQUEST", `${address}: ${value.error}`);
  }

  /** Like {@link ask}, but the request follows main's earlier messages to that worker. Resolves with whether it was answered. */
  async askInOrder(target: number, request: Request, timeoutMs: number): Promise<boolean> {
    const { posts } = this.#outbox;
    const answer = await this.#send(timeoutMs, (id) => posts.controlInOrder(target, id, request));
    return answer.state === 1;
  }

  /** Whether the agent is taking turns: a probe goes through its mailbox, and is answered without calling `receive`. */
  async probe(agent: number, timeoutMs: number, priority: Priority = 3): Promise<boolean> {
    const deadlineMs = this.#thread.ports.clock.nowMs() + timeoutMs;
    try {
      const { state } = await this.#send(timeoutMs, (id) =>
        this.#outbox.probe(agent, id, deadlineMs, priority),
      );
      return state === 1;
    } catch {
      // Refused: it has stopped, or is in quarantine.
      return false;
    }
  }

  /** Those of the agents that fail a {@link probe}. They are probed `atOnce` at a time. */
  async silentAmong(agents: readonly number[], limitMs: number, atOnce: number): Promise<number[]> {
    const silent: number[] = [];
    for (let first = 0; first < agents.length; first += atOnce) {
      const batch = agents.slice(first, first + atOnce);
      const answers = await Promise.all(batch.map((agent) => this.probe(agent, limitMs)));
      silent.push(...batch.filter((_, i) => !answers[i]));
    }
    return silent;
  }

  #send(timeoutMs: number, send: (id: number) => void): Promise<Answer> {
    if (this.#isHalted()) return Promise.reject(new MeshStoppedError());
    this.#thread.refreshClock();
    return new Promise((resolve, reject) => {
      const { nowMs } = this.#thread;
      const id = this.#asks.open(-1, -1, nowMs, nowMs + timeoutMs, resolve, reject);
      send(id);
      this.#thread.nudge();
    });
  }
}

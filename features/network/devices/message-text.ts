import type { Delivery } from "../../../base/api/named/devices.ts";
import type { MessageFrame } from "../../../base/api/protocol/frames.ts";
import type { ConnectionClock } from "./connection-clock.ts";
import { encodeFrame } from "./frame-writer.ts";

/** The agents of one frame, whose numbers must fit into its size limit with the times. */
const MAX_GROUP = 4096;

/** By `readsTypes`: the last message and its text. An operation is encoded once, however many devices get it. */
const encoded: { delivery: Delivery; body: string }[] = [];

/** The frame of a message without its agents, its times and its closing brace. Throws like {@link encodeFrame}. */
export function bodyOf(delivery: Delivery, readsTypes: boolean): string {
  const { id, action, args, payload, from, queued, urgent } = delivery;
  const last = encoded[Number(readsTypes)];
  if (last?.delivery.id === id && last.delivery.args === args && last.delivery.queued === queued)
    if (last.delivery.payload === payload) return last.body;
  const act = delivery.act || undefined;
  const frame = { type: "message", id, action, args, payload, from, act, queued, urgent };
  const body = encodeFrame(frame as MessageFrame, readsTypes).slice(0, -1);
  encoded[Number(readsTypes)] = { delivery, body };
  return body;
}

/** One `message` frame, for one or more agents of a connection. */
export class MessageGroup {
  readonly agents: number[];
  readonly #body: string;
  readonly delivery: Delivery;
  #prepareAtMs: number;

  constructor(agent: number, delivery: Delivery, body: string) {
    this.agents = [agent];
    this.#body = body;
    this.delivery = delivery;
    this.#prepareAtMs = delivery.prepareAtMs ?? Number.NEGATIVE_INFINITY;
  }

  /** False if the agent needs another frame. All prepare when the first has to, so that they also answer together. */
  add(agent: number, delivery: Delivery, body: string): boolean {
    const { atMs, untilMs, prepareAtMs = Number.NEGATIVE_INFINITY } = delivery;
    const own = this.delivery;
    const isSame = atMs === own.atMs && untilMs === own.untilMs && body === this.#body;
    if (!isSame || this.agents.length === MAX_GROUP) return false;
    this.agents.push(agent);
    this.#prepareAtMs = Math.min(this.#prepareAtMs, prepareAtMs);
    return true;
  }

  encode(clock: ConnectionClock, skipsReady: boolean): string {
    const { agents } = this;
    const to = agents.length === 1 ? `"agent":${agents[0]}` : `"agents":[${agents}]`;
    const prepareAt = field("prepareAt", clock.toDevice(this.#prepareAtMs));
    const at = field("at", clock.toDevice(this.delivery.atMs));
    const until = field("until", clock.toDevice(this.delivery.untilMs));
    return `${this.#body},${to}${prepareAt}${at}${until}${skipsReady ? ',"skipReady":true' : ""}}`;
  }
}

function field(name: string, ms: number | undefined): string {
  return Number.isFinite(ms) ? `,"${name}":${ms}` : "";
}

import type { ActorContext } from "../../../../base/api/actor/context.ts";
import type { Clock } from "../../../../base/api/actor/ports.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { parseJson } from "../../../../base/coordination/primitives/values.ts";
import type { RemoteAgents } from "../shared/remote-agents.ts";

/** Checks for lapsed announcements in each `presenceMs`. */
const CHECKS = 4;
/** A longer announcement is not parsed, bytes. */
const MAX_BODY_BYTES = 1024;

/** Tracks the presence announcements for a thread's agents. A place is `1`, `1.2`, `1.2.3`, or empty for the mesh. */
export class NatsPresence {
  readonly #withinMs: number;
  readonly #agents: RemoteAgents;
  readonly #clock: Clock;
  /** Only places that include an agent of this thread. */
  readonly #places = new Map<string, Place>();
  readonly #members = new Map<number, Member>();
  #checks: NodeJS.Timeout | undefined;
  #checkedMs = 0;

  /** An announcement holds for `withinMs`. */
  constructor(withinMs: number, agents: RemoteAgents, clock: Clock) {
    this.#withinMs = withinMs;
    this.#agents = agents;
    this.#clock = clock;
  }

  /** Registers an agent's new incarnation. It is unconfirmed until it is announced, or has had the time for that. */
  add(ctx: ActorContext, place: string): void {
    this.#agents.add(ctx, "unconfirmed");
    const known = this.#members.get(ctx.self);
    if (known !== undefined) {
      known.ctx = ctx;
      return;
    }
    const [sector, cluster] = place.split(".");
    const places = ["", sector, `${sector}.${cluster}`, place].map((name) =>
      getOrCreate(this.#places, name, () => ({ heardMs: Number.NEGATIVE_INFINITY, members: [] })),
    );
    const member = { ctx, places, sinceMs: this.#clock.nowMs() };
    this.#members.set(ctx.self, member);
    for (const { members } of places) members.push(member);
    if (this.isHere(ctx)) this.#agents.setPresence(ctx, "present");
    this.#checks ??= setInterval(() => this.#check(), this.#withinMs / CHECKS).unref();
  }

  /** Whether the agent has been announced in time. */
  isHere({ self }: ActorContext, nowMs: number = this.#clock.nowMs()): boolean {
    const places = this.#members.get(self)?.places ?? [];
    return places.some(({ heardMs }) => nowMs - heardMs <= this.#withinMs);
  }

  /** Takes an announcement. That of a single agent may be JSON with its `queueDepth`. */
  heard(name: string, body: Uint8Array): void {
    const place = this.#places.get(name);
    if (place === undefined) return;
    const nowMs = this.#clock.nowMs();
    const hadLapsed = nowMs - place.heardMs > this.#withinMs;
    place.heardMs = nowMs;
    if (hadLapsed) for (const { ctx } of place.members) this.#agents.setPresence(ctx, "present");
    const [{ ctx, places }] = place.members;
    const depth = place === places.at(-1) ? queueDepthOf(body) : undefined;
    if (depth !== undefined) this.#agents.setQueueDepth(ctx, depth);
  }

  #check(): void {
    const nowMs = this.#clock.nowMs();
    const isLate = nowMs - this.#checkedMs > this.#withinMs;
    this.#checkedMs = nowMs;
    // After a stall of this thread, announcements may still be waiting in the socket.
    if (isLate) return;
    for (const { ctx, sinceMs } of this.#members.values())
      if (nowMs - sinceMs > this.#withinMs && !this.isHere(ctx, nowMs))
        this.#agents.setPresence(ctx, "absent");
  }
}

interface Place {
  heardMs: number;
  readonly members: Member[];
}

interface Member {
  ctx: ActorContext;
  /** The places that include it, from the whole mesh to its own. */
  readonly places: readonly Place[];
  readonly sinceMs: number;
}

function queueDepthOf(body: Uint8Array): number | undefined {
  if (body.length === 0 || body.length > MAX_BODY_BYTES) return undefined;
  // The body of an announcement may be anything.
  const { queueDepth } = Object(parseJson(Buffer.from(body).toString()));
  return typeof queueDepth === "number" ? queueDepth : undefined;
}

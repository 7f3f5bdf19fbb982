import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import type { WatchRequest } from "../../../actors/thread/control-requests.ts";
import { checkKey, sectorOfName } from "../../../actors/thread/names.ts";
import { MeshError, MeshStoppedError } from "../../../base/api/actor/errors.ts";
import { resultOf } from "../../../base/api/named/call.ts";
import type { WatchListener, WatchOrigin } from "../../../base/api/named/client-port.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { Verb } from "../calls/protocol.ts";
import { unknownAction } from "../calls/stubs.ts";
import type { WatchNotice } from "../events/notices.ts";
import type { MainParts } from "../main.ts";
import { userOf } from "../users.ts";
import { READ_MS, type WatchReply } from "./protocol.ts";
import { WatchedAgent, type WatchMember } from "./watched-agent.ts";

/**
 * Maximum watches of one agent on one node, and maximum encoded bytes of one watch's action name, arguments and user.
 */
const [MAX_WATCHES, MAX_WATCH_BYTES] = [100_000, 16 * 1024];
/** Bytes reserved in a request for everything other than its watchers. */
const REQUEST_BYTES = 768;
const REQUEST_MS = READ_MS + 2000;

/** The dependencies of {@link WatchHub}. */
export interface WatchHubParts extends MainParts {
  /** The id by which workers know this hub. */
  hubId(): string;
  /** The `ListHub` of watched queries. This hub forwards notices to it, and closes it. */
  readonly lists: {
    kinds(): string[];
    refresh(link?: number): void;
    onRestart(sectors: readonly number[]): void;
    close(): void;
  };
}

/** The watches that are open on this node, on its main thread. */
export class WatchHub {
  readonly parts: WatchHubParts;
  /** The space for watchers in one request, bytes. */
  readonly roomBytes: number;
  readonly #agents = new Map<string, WatchedAgent>();
  #lastId = 0;
  #isClosed = false;

  constructor(parts: WatchHubParts) {
    this.parts = parts;
    this.roomBytes = parts.main.thread.plan.maxPayloadBytes - REQUEST_BYTES;
  }

  newId(): number {
    return ++this.#lastId;
  }

  /**
   * Sends a request to the agent's worker, and resolves with the reply once any large report in it has been fetched.
   */
  async ask(request: Omit<WatchRequest, "verb" | "hub">): Promise<WatchReply> {
    const { main, fetchResult, hubId } = this.parts;
    const target = coordinatorOfName(main.thread.view.topology, request.agent);
    const silent = (why = "no answer"): never => {
      throw new MeshError("MESH_UNDELIVERABLE", `${request.agent} cannot be read now: ${why}`);
    };
    const send = async (): Promise<unknown> =>
      main.requests.ask(target, { verb: "watch-reads", hub: hubId(), ...request }, REQUEST_MS);
    const reply = ((await send().catch(({ message }) => silent(message))) ??
      silent()) as WatchReply;
    if (reply.status !== "changed" || reply.report instanceof Uint8Array) return reply;
    return { ...reply, report: await fetchResult(target, reply.report) };
  }

  /** Loads the agent without creating it. */
  async load(agent: string): Promise<unknown> {
    const { thread, ingress } = this.parts.main;
    const target = coordinatorOfName(thread.view.topology, agent);
    const answer = await ingress.ask(target, [agent, Verb.LOAD], { timeoutMs: CALL_TIMEOUT_MS });
    return resultOf(answer as never, [agent, "its load"]);
  }

  /** Forgets an agent. Called once it has no watchers left and its worker has been told. */
  onIdle(agent: string): void {
    this.#agents.delete(agent);
  }

  /** The number of watches by kind. */
  counts(): Map<string, number> {
    const counts = new Map<string, number>();
    for (const [agent, { members }] of this.#agents)
      counts.set(kindOfName(agent), (counts.get(kindOfName(agent)) ?? 0) + members.size);
    for (const kind of this.parts.lists.kinds()) counts.set(kind, (counts.get(kind) ?? 0) + 1);
    return counts;
  }

  /** See `ClientPort.watch`. */
  watch(
    kind: KindOutline,
    key: string,
    action: string,
    args: readonly unknown[],
    origin: WatchOrigin,
    listener: WatchListener,
  ): () => void {
    const { codec } = this.parts;
    const agent = `${kind.name}:${key}`;
    if (this.#isClosed) throw new MeshStoppedError();
    checkKey(key);
    if (!kind.remote && !Object.hasOwn(kind.actions, action)) throw unknownAction(kind, action);
    if (kind.actions[action]?.reads !== true) {
      const text = `${kind.name}.${action} cannot be watched, because it is not a read action; write it as { read: (ctx) => … }`;
      throw new MeshError("MESH_NOT_A_READ", text);
    }
    const member: WatchMember = {
      id: this.newId(),
      session: origin.session ?? "",
      action,
      call: codec.copyOf([kind.name, action, ...args], "arguments"),
      origin: codec.copyOf(userOf(origin), "user"),
      listener,
      view: undefined,
      shown: undefined,
    };
    const bytes = member.call.length + member.origin.length;
    const maxBytes = Math.min(MAX_WATCH_BYTES, this.roomBytes);
    const count = this.#agents.get(agent)?.members.size ?? 0;
    if (bytes > maxBytes || count >= MAX_WATCHES) {
      const text = `${agent} allows at most ${MAX_WATCHES} watches on a node (it has ${count}), each with at most ${maxBytes} bytes of arguments and user (this one has ${bytes}); close watches, or pass less data`;
      throw new MeshError("MESH_WATCH_LIMIT", text);
    }
    const watched = this.#agents.get(agent) ?? new WatchedAgent(agent, this);
    this.#agents.set(agent, watched);
    watched.add(member);
    return () => watched.remove(member);
  }

  /** Whether any watch is open. */
  get isActive(): boolean {
    return this.#agents.size > 0;
  }

  /** See {@link WatchedAgent.current}. */
  current(agent: string, session: string): Promise<void> | undefined {
    return this.#agents.get(agent)?.current(session);
  }

  take(agent: string, notice: WatchNotice): void {
    const { sectors } = this.parts.main.thread.view.topology;
    if (notice.type === "changed") this.#agents.get(agent)?.refresh();
    else if (notice.type === "lists changed") this.parts.lists.refresh(notice.link);
    else {
      this.parts.lists.onRestart(notice.sectors);
      for (const [name, watched] of this.#agents)
        if (notice.sectors.includes(sectorOfName(name, sectors))) watched.onRestart();
    }
  }

  /** Asks about every watched agent now, because notices may have been lost. */
  refresh(): void {
    for (const watched of this.#agents.values()) watched.refresh();
    this.parts.lists.refresh();
  }

  /** Ends all requests and waits, because the mesh stops. */
  close(): void {
    this.#isClosed = true;
    for (const watched of this.#agents.values()) watched.close();
    this.#agents.clear();
    this.parts.lists.close();
  }
}

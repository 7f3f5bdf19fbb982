import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { JoinedNode } from "../../../../base/api/mesh/node-api.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import type { Args, Call, Handlers, Result } from "./calls.ts";

/** Maximum size of a piece of a large value, and the space for its encoding, bytes. */
const MAX_PIECE_BYTES = 256 * 1024;
const PIECE_ROOM_BYTES = 64;

/** One node's answer. */
export interface Answered<T> {
  readonly node: string;
  readonly value: T;
  readonly error?: undefined;
}

/** One node's answer, or the reason why there is none. */
export type Reply<T> =
  Answered<T> | { readonly node: string; readonly value?: undefined; readonly error: MeshError };

/**
 * Typed calls to other nodes, by node name; `calls.ts` lists them. There are three usual ways to ask:
 * {@link askOwner}, {@link askAll} and {@link askHolder}.
 */
export class NodeClient {
  readonly #rpc: Pick<NodeRpc, "ask" | "handlers" | "maxBytes">;
  /** This node's membership; undefined before it has connected and after it has closed. */
  member: JoinedNode | undefined;
  /** This node's name. */
  name = "";

  constructor(rpc: Pick<NodeRpc, "ask" | "handlers" | "maxBytes">) {
    this.#rpc = rpc;
  }

  /** Called when this node has connected. */
  connect(member: JoinedNode): void {
    this.member = member;
    this.name = member.status().name;
  }

  /** Calls reject with MESH_NOT_JOINED from now on. */
  disconnect(): void {
    this.member = undefined;
  }

  /** Like {@link member}, but throws MESH_NOT_JOINED. */
  get joined(): JoinedNode {
    if (this.member !== undefined) return this.member;
    throw new MeshError(
      "MESH_NOT_JOINED",
      "nodes: expected a running mesh that has joined the other nodes",
    );
  }

  /** The size of the pieces in which a large value fits into answers, bytes. */
  get pieceBytes(): number {
    return Math.min(MAX_PIECE_BYTES, this.#rpc.maxBytes - PIECE_ROOM_BYTES);
  }

  /** Names of the other live nodes. */
  get others(): readonly string[] {
    return [...(this.member?.others.keys() ?? [])];
  }

  /** Name of the node that runs the sector of an address; undefined if none does. */
  hostOf(address: string): string | undefined {
    return this.member?.hostOf(address);
  }

  /** Like {@link hostOf}, but also undefined for this node. */
  remoteHostOf(address: string): string | undefined {
    const host = this.hostOf(address);
    return host === this.name ? undefined : host;
  }

  /** Registers this node's handlers of some calls. */
  handle(handlers: Handlers): void {
    Object.assign(this.#rpc.handlers, handlers);
  }

  /** Asks another node. Rejects with MESH_NODE_SILENT if it is gone or times out, or with its handler's error. */
  async ask<C extends Call>(
    node: string,
    call: C,
    args: Args<C>,
    timeoutMs?: number,
  ): Promise<Result<C>> {
    const key = this.joined.others.get(node);
    if (key === undefined)
      throw new MeshError("MESH_NODE_SILENT", `${node}: expected the name of a live node`);
    return this.#rpc.ask(key, call, args, timeoutMs) as Promise<Result<C>>;
  }

  /** Asks the node that owns something. The local handler answers if `owner` is this node or undefined. */
  async askOwner<C extends Call>(
    owner: string | undefined,
    call: C,
    args: Args<C>,
    timeoutMs?: number,
  ): Promise<Result<C>> {
    if (owner !== undefined && owner !== this.name) return this.ask(owner, call, args, timeoutMs);
    return this.#rpc.handlers[call](...(args as never[])) as Result<C>;
  }

  /** Asks all nodes, and returns this node's answer first. Other nodes that fail are left out; a local error rejects. */
  async askAll<C extends Call>(
    call: C,
    args: Args<C>,
    timeoutMs?: number,
  ): Promise<readonly Answered<Result<C>>[]> {
    const local = this.askOwner(undefined, call, args);
    const others = this.askOthers(call, args, timeoutMs);
    return [{ node: this.name, value: await local }, ...answered(await others)];
  }

  /** Asks the other nodes, and returns the first answer that `holds` accepts. */
  async askHolder<C extends Call>(
    call: C,
    args: Args<C>,
    holds: (value: Result<C>) => boolean,
  ): Promise<Answered<Result<C>> | undefined> {
    return answered(await this.askOthers(call, args)).find(({ value }) => holds(value));
  }

  /** Asks the other nodes, for callers that must know which of them failed. Never rejects. */
  askOthers<C extends Call>(
    call: C,
    args: Args<C>,
    timeoutMs?: number,
  ): Promise<readonly Reply<Result<C>>[]> {
    return Promise.all(
      this.others.map((node) =>
        this.ask(node, call, args, timeoutMs).then(
          (value) => ({ node, value }),
          (error: MeshError) => ({ node, error }),
        ),
      ),
    );
  }
}

/** The replies that are answers. */
export function answered<T>(replies: readonly Reply<T>[]): Answered<T>[] {
  return replies.filter((reply) => reply.error === undefined);
}

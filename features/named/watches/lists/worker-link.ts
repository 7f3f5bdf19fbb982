import type { ListRequest } from "../../../../actors/thread/control-requests.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { coordinatorOf } from "../../../../base/coordination/topology/topology.ts";
import { Deferred } from "../../../../base/platform/promises.ts";
import type { MainParts } from "../../main.ts";
import { RENEW_MS } from "../protocol.ts";
import type { ListChange, ListReply } from "./protocol.ts";

const REQUEST_MS = 12_000;
/** Bytes that a list needs in a request in addition to its definition: its id and a header. */
const ENTRY_BYTES = 16;

/** What a link needs of its hub. */
export interface LinkOwner {
  readonly parts: MainParts & { hubId(): string };
  /** The space for lists in one request, bytes. */
  readonly roomBytes: number;
  /** Receives the changes in a worker's reply. */
  onChanges(changes: readonly ListChange[], timedKinds: readonly string[]): void;
  /** The link has ended, so commits of its sectors may have been missed. */
  onLost(link: WorkerLink): void;
}

/** Keeps one worker informed of a hub's lists, and gets their changes from it. Any failure ends the link. */
export class WorkerLink {
  readonly id: number;
  /** The sectors of the link's worker; empty until the worker has answered. */
  sectors: readonly number[] = [];
  /** The sector whose coordinator this link addresses to reach its worker. */
  readonly sector: number;
  readonly #owner: LinkOwner;
  /** What the worker has not been told yet: the definitions of added lists by id, and the ids of removed lists. */
  readonly #added: Map<number, Uint8Array>;
  readonly #removed: number[] = [];
  /** The number of lists that the worker has or is about to get. */
  #lists: number;
  /**
   * Promises for {@link sync}: one settles when the request in flight is answered, the other when the next request is.
   */
  #current: Deferred<void> | undefined;
  #next: Deferred<void> | undefined;
  #isDue = false;
  #wake: (() => void) | undefined;
  #ended: Error | undefined;

  constructor(owner: LinkOwner, id: number, sector: number, lists: Map<number, Uint8Array>) {
    this.#owner = owner;
    this.id = id;
    this.sector = sector;
    this.#added = lists;
    this.#lists = lists.size;
    queueMicrotask(() => this.#run().catch((error) => this.end(error)));
  }

  add(id: number, definition: Uint8Array): void {
    this.#added.set(id, definition);
    this.#lists++;
  }

  remove(id: number): void {
    if (!this.#added.delete(id)) this.#removed.push(id);
    this.#lists--;
    this.refresh();
  }

  /** Asks the worker soon. */
  refresh(): void {
    this.#isDue = true;
    this.#wake?.();
  }

  /** Resolves when the worker has all lists, and the hub has its changes up to now. Rejects if the link ends first. */
  sync(): Promise<void> {
    if (this.#ended !== undefined) return Promise.reject(this.#ended);
    this.#next ??= new Deferred();
    this.refresh();
    return this.#next.promise;
  }

  end(reason: Error = this.#unreachable("its worker has changed")): void {
    if (this.#ended !== undefined) return;
    this.#ended = reason;
    this.#current?.reject(reason);
    this.#next?.reject(reason);
    this.#wake?.();
    this.#owner.onLost(this);
  }

  async #run(): Promise<void> {
    for (let isNew = true; this.#ended === undefined; isNew = false) {
      const news = this.#takeNews();
      this.#isDue = this.#added.size + this.#removed.length > 0;
      if (this.#added.size === 0) [this.#current, this.#next] = [this.#next, undefined];
      await this.#ask({ isNew, ...news });
      this.#current?.resolve();
      this.#current = undefined;
      if (this.#lists + this.#removed.length === 0) this.end();
      // Ask again periodically. That keeps the worker from dropping the lists, and makes up for a lost notice. It runs
      // no query.
      else if (!this.#isDue && this.#ended === undefined) await this.#sleep(RENEW_MS);
    }
  }

  /** Removes and returns as many of the unreported added and removed lists as fit in one request. */
  #takeNews(): Pick<ListRequest, "added" | "removed"> {
    const { roomBytes } = this.#owner;
    const removed = this.#removed.splice(0, roomBytes / ENTRY_BYTES);
    const added: [number, Uint8Array][] = [];
    let bytes = removed.length * ENTRY_BYTES;
    for (const [id, definition] of this.#added) {
      bytes += ENTRY_BYTES + definition.length;
      if (bytes > roomBytes && added.length + removed.length > 0) break;
      added.push([id, definition]);
      this.#added.delete(id);
    }
    return { added, removed };
  }

  async #ask(news: Pick<ListRequest, "isNew" | "added" | "removed">): Promise<void> {
    const { main, codec, fetchResult, hubId } = this.#owner.parts;
    const { id: link, sector } = this;
    const target = coordinatorOf(main.thread.view.topology, sector);
    const fail = ({ message }: Error): never => {
      throw this.#unreachable(message);
    };
    const request: ListRequest = { verb: "watch-lists", hub: hubId(), link, sector, ...news };
    const answer = await main.requests.ask(target, request, REQUEST_MS).catch(fail);
    const reply = answer as ListReply | undefined;
    if (reply?.status !== "linked")
      throw this.#unreachable(reply ? "its worker has changed" : "no answer");
    const { changes } = reply;
    const bytes = changes instanceof Uint8Array ? changes : await fetchResult(target, changes);
    if (this.#ended !== undefined) return;
    this.sectors = reply.sectors;
    this.#owner.onChanges(codec.decode(bytes) as ListChange[], reply.timedKinds);
  }

  #unreachable(why: string): MeshError {
    const text = `the agents of sector-${this.sector} cannot be listed now: ${why}`;
    return new MeshError("MESH_UNDELIVERABLE", text);
  }

  async #sleep(delayMs: number): Promise<void> {
    const woken = new Deferred<void>();
    this.#wake = () => woken.resolve();
    const cancel = this.#owner.parts.later(delayMs, this.#wake);
    await woken.promise;
    cancel();
  }
}

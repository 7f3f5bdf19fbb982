import type { AgentCell } from "../../../actors/cell/cell.ts";
import type { AskOptions } from "../../../base/api/actor/context.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import type { Call } from "../../../base/api/named/call.ts";
import { freeze } from "../../../base/api/protocol/edits.ts";
import { Semaphore } from "../../../base/platform/http/semaphore.ts";
import type { CallHeader, HeaderFields } from "../calls/call-header.ts";
import { Verb } from "../calls/protocol.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { StoreAccess } from "../stores/store.ts";
import { committed, type NamedThread, thawed } from "../thread.ts";
import { ArgumentSender } from "./argument-sender.ts";
import { type ArgumentRequest, type ArgumentWriter, readArguments } from "./argument-store.ts";

/** Maximum number of calls whose large arguments one worker reads from the store at a time. */
const READS = 4;

/** The dependencies of {@link WorkerArguments}. */
export interface WorkerArgumentParts {
  readonly thread: NamedThread;
  readonly codec: StateCodec;
  readonly store: StoreAccess;
  callMain(request: ArgumentRequest | { readonly type: "confirm" }): Promise<unknown>;
  newId(): string;
}

/** The id of a message's arguments, if they are in the store and have not been loaded. */
export function storedArgumentsOf(message: Call): string | undefined {
  if (message.length !== 4 || (message[1] !== Verb.HEADER && message[1] !== Verb.LISTED))
    return undefined;
  const header = message[1] === Verb.LISTED ? (message[2] as unknown[]).at(-1) : message[2];
  return (header as HeaderFields | undefined)?.storedArguments;
}

/** A worker's end of large arguments: loads those of the calls that it gets, and stores those that its actions send. */
export class WorkerArguments implements ArgumentWriter {
  readonly #parts: WorkerArgumentParts;
  readonly #sender: ArgumentSender;
  readonly #reads = new Semaphore(READS);
  /** The encoded arguments of each loaded call, by the call's header object. */
  readonly #encoded = new WeakMap<object, Uint8Array>();
  /** The loaded call of each operation, by the operation's payload, which all its agents share. */
  readonly #operations = new WeakMap<Call, Promise<Call>>();
  readonly #releases = new Set<Promise<unknown>>();

  constructor(parts: WorkerArgumentParts) {
    const { context: thread, later } = parts.thread;
    this.#parts = parts;
    this.#sender = new ArgumentSender({ thread, later, writer: this, newId: parts.newId });
  }

  /** An action's awaited call of a named agent. Rejects as `ArgumentSender.send` does. */
  ask(cell: AgentCell, target: number, call: Call, options: AskOptions): Promise<Answer> {
    return this.#sender.send((...message) => cell.ask(...message), target, call, options);
  }

  /**
   * Reads a message's stored arguments, and returns the call with them appended. Rejects with MESH_STORE or
   * MESH_ARGUMENTS_LOST.
   */
  load(message: Call): Promise<Call> {
    if (message[1] !== Verb.LISTED) return this.#load(message);
    let loading = this.#operations.get(message);
    if (loading === undefined) {
      loading = this.#load(message);
      loading.catch(() => this.#operations.delete(message));
      this.#operations.set(message, loading);
    }
    return loading;
  }

  /** A new copy of the arguments, if {@link load} has given them to the call with this header. */
  copyFor(header: CallHeader | undefined): unknown[] | undefined {
    const bytes = typeof header === "object" ? this.#encoded.get(header) : undefined;
    return bytes && (this.#parts.codec.decode(bytes) as unknown[]);
  }

  /** Deletes the arguments of a one-way call whose turn has ended, once no crash or takeover can deliver it again. */
  release(id: string): void {
    const { thread, callMain } = this.#parts;
    const release = thawed(thread)
      .then(() => committed(thread))
      .then(() => thread.plan.hasNodes && callMain({ type: "confirm" }))
      .then(() => this.remove(id))
      // The call may run again, so its arguments stay until they expire.
      .catch(() => {})
      .finally(() => this.#releases.delete(release));
    this.#releases.add(release);
  }

  /** Resolves when all deletions that {@link release} has started so far have ended. */
  async settled(): Promise<void> {
    await Promise.all(this.#releases);
  }

  async put(id: string, bytes: Uint8Array, isOneWay: boolean): Promise<void> {
    await this.#parts.callMain({ type: "arguments", id, bytes, isOneWay });
  }

  async remove(id: string): Promise<void> {
    // This fails only while main is stopping. The arguments are then deleted when they expire.
    await this.#parts.callMain({ type: "arguments", id }).catch(() => {});
  }

  async #load(message: Call): Promise<Call> {
    const { store, codec } = this.#parts;
    await this.#reads.enter();
    try {
      const bytes = await readArguments(store, storedArgumentsOf(message) as string);
      const args = codec.decode(bytes) as unknown[];
      if (message[1] === Verb.LISTED) freeze(args);
      else this.#encoded.set(message[2] as object, bytes);
      return [...message, ...args];
    } finally {
      this.#reads.leave();
    }
  }
}

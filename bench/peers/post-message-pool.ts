/**
 * The peer `postMessage`: actors without a library. There is one worker thread for each core, and the groups of agents are
 * dealt out to them in turn. A message to another thread is one `postMessage` on a channel between the two workers. A message
 * within a thread goes through an array, and is not copied. Nothing is stored, supervised or limited.
 */
import { availableParallelism } from "node:os";
import { MessageChannel, type MessagePort } from "node:worker_threads";
import { Thread } from "../harness/threads.ts";
import type { Population, Remote } from "./peer-runtime.ts";

/** What each worker is started with. */
export interface PoolSetup extends Population {
  /** A module below `bench/`. Its `start(runtime, population)` spawns the thread's agents, and returns its commands. */
  readonly program: string;
  readonly thread: number;
  /** The channel to each thread; undefined for this one. */
  readonly ports: readonly (MessagePort | undefined)[];
}

/** From the main thread to a worker: a message for an agent, or a command, whose result the worker posts back. */
export type PoolRequest =
  | { readonly agent: number; readonly message: unknown }
  | { readonly command: string; readonly args: readonly unknown[] };

/** The index of the thread that runs an agent. */
export function threadOf(agent: number, groupSize: number, threads: number): number {
  return Math.floor(agent / groupSize) % threads;
}

/** The workers, as the main thread sees them. A command rejects if its worker fails. */
export class PostMessagePool<Commands> implements AsyncDisposable {
  /** The commands of each thread. */
  readonly threads: readonly Remote<Commands>[];
  readonly #workers: readonly Thread[];
  readonly #groupSize: number;

  /** Resolves when all threads have spawned their agents. */
  static async start<Commands>(
    program: string,
    population: Population,
  ): Promise<PostMessagePool<Commands>> {
    const workers = connectPairs(availableParallelism()).map((ports, thread) => {
      const setup: PoolSetup = { ...population, program, thread, ports };
      const transfer = ports.filter((port) => port !== undefined);
      return new Thread("peers/post-message-thread", setup, transfer);
    });
    const [commands] = await Promise.all(workers.map((worker) => worker.answer<string[]>()));
    return new PostMessagePool(workers, commands, population.groupSize);
  }

  private constructor(workers: readonly Thread[], commands: readonly string[], groupSize: number) {
    this.#workers = workers;
    this.#groupSize = groupSize;
    this.threads = workers.map((worker) => remoteOf(worker, commands) as Remote<Commands>);
  }

  /** Sends a message to an agent. */
  send(agent: number, message: unknown): void {
    this.#workers[this.#indexOf(agent)].post({ agent, message } satisfies PoolRequest);
  }

  /** The commands of the thread that runs an agent. */
  hostOf(agent: number): Remote<Commands> {
    return this.threads[this.#indexOf(agent)];
  }

  #indexOf(agent: number): number {
    return threadOf(agent, this.#groupSize, this.#workers.length);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker[Symbol.asyncDispose]()));
  }
}

/** For each thread, its end of a channel to each other thread. */
function connectPairs(threads: number): (MessagePort | undefined)[][] {
  const ports = Array.from({ length: threads }, () =>
    Array<MessagePort | undefined>(threads).fill(undefined),
  );
  for (let a = 0; a < threads; a++) {
    for (let b = 0; b < a; b++) {
      const { port1, port2 } = new MessageChannel();
      ports[a][b] = port1;
      ports[b][a] = port2;
    }
  }
  return ports;
}

function remoteOf(worker: Thread, commands: readonly string[]): object {
  const call = (command: string, ...args: unknown[]): Promise<unknown> => {
    worker.post({ command, args } satisfies PoolRequest);
    return worker.answer();
  };
  return Object.fromEntries(commands.map((command) => [command, call.bind(undefined, command)]));
}

// The process for one module's untrusted agents. It has no shared memory, no environment and no handle except two pipes,
// and its memory, turn time and message rate are limited. At worst it dies, which fails the agents that had open turns
// in it.

import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import type { Readable, Writable } from "node:stream";
import {
  describeError,
  reviveError,
  withoutInternals,
} from "../../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import { backOffMs } from "../../../../base/platform/back-off.ts";
import { PendingRequests } from "../../../../base/platform/pending-requests.ts";
import { realPause } from "../../../../base/platform/scheduler.ts";
import { reportStrayError, STRAYS_PER_WINDOW } from "../../../../base/platform/stray-errors.ts";
import { isolatedCommand, type Reach } from "./isolated-command.ts";
import { frameReader, frameWriter } from "./isolated-frames.ts";
import {
  type ChildMessage,
  MESSAGES_PER_TURN,
  type Order,
  readChildMessage,
  type Setup,
} from "./isolated-messages.ts";
import { checkExpansion, checkValues } from "./isolated-values.ts";

/** Resource limits of the process. */
export interface IsolationLimits {
  /** Heap limit, MiB. Total memory is limited to this plus {@link BASE_MIB}. */
  readonly memoryMb: number;
  /** Time limit of one turn, ms. */
  readonly turnMs: number;
  /** Size limit of one message from the process, bytes. */
  readonly frameBytes: number;
  readonly reach: Reach;
}

/** Callbacks that receive a turn's messages on behalf of its agent. */
export interface TurnEnd {
  readonly resolve: (done: Extract<ChildMessage, { kind: "done" }>) => void;
  readonly reject: (error: Error) => void;
  /** Handles a `tell`, an `ask` or a log line. If it throws, the process is killed. */
  readonly say: (childMessage: ChildMessage) => void;
  /** Its abort is passed on to the turn's `ctx.signal` in the process. */
  readonly signal?: AbortSignal | undefined;
}

/** Baseline memory of a Node process, MiB. */
const BASE_MIB = 160;
/** Burst limit for stray errors. Each memory check allows one more, a rate that a well-behaved host stays under. */
const STRAYS_AT_ONCE = 10 * STRAYS_PER_WINDOW;
/** Interval between memory checks, ms. */
const LOOK_MS = 50;
/** Timeout for loading the module, ms. */
const START_MS = 15_000;
/** Restart delay, ms. Doubles with each crash until a turn completes. */
const BACK_OFF = { firstMs: 50, mostMs: 5_000 };

/** The process of one module on one thread. Started on first use, and restarted after it dies. */
export class IsolatedProcess {
  readonly #module: string;
  readonly #options: unknown;
  readonly #limits: IsolationLimits;
  readonly #turns = new PendingRequests<TurnEnd & { cleanUp(): void; said: number }>();
  #child: ChildProcess | undefined;
  #writer: ((order: Order | Setup) => void) | undefined;
  #ready: Promise<void> | undefined;
  /** Rejects the callers waiting for the current process to start. Has no effect once it is ready. */
  #failStart: ((error: Error) => void) | undefined;
  #memoryTimer: NodeJS.Timeout | undefined;
  #deaths = 0;
  /** Why there is no process. */
  #death = new MeshError("MESH_ISOLATED", "its process has not been started");
  /** Incremented for each new process, which has none of its predecessor's state. */
  generation = 0;
  /** Its behavior has a `cleanup` hook. */
  cleansUp = false;
  /** Stray errors that it may still report; more is a flood. */
  #strayErrorsLeft = 0;

  constructor(module: string, options: unknown, limits: IsolationLimits) {
    this.#module = module;
    this.#options = options;
    this.#limits = limits;
  }

  /** Resolves when the process is ready. Rejects with MESH_ISOLATED if it cannot be started. */
  ready(): Promise<void> {
    if (this.#ready !== undefined) return this.#ready;
    const started = this.#start();
    this.#ready = started;
    // After a failed start, the next caller retries.
    started.catch(() => {
      if (this.#ready === started) this.#ready = undefined;
    });
    return started;
  }

  /** Starts a turn in the current process and reports the outcome to `end`. Rejects at once if there is no process. */
  begin(make: (turn: number) => Order, end: TurnEnd): void {
    const child = this.#child;
    if (child === undefined) {
      // The process was killed for a message that followed the one this turn was waiting for.
      end.reject(this.#death);
      return;
    }
    const late = (): void => this.#kill(child, `a turn of more than ${this.#limits.turnMs} ms`);
    const timer = setTimeout(late, this.#limits.turnMs);
    const turn = this.#turns.add({ ...end, cleanUp: () => clearTimeout(timer), said: 0 });
    this.send(make(turn));
    const { signal } = end;
    const abort = (): void => {
      const reason = withoutInternals(describeError(signal?.reason));
      if (this.#turns.get(turn) !== undefined) this.send({ kind: "abort", turn, reason });
    };
    // The signal is this turn's alone, and the listener goes with it.
    if (signal?.aborted === true) abort();
    else signal?.addEventListener("abort", abort, { once: true });
  }

  /** Whether there is a process. */
  get isRunning(): boolean {
    return this.#child !== undefined;
  }

  /** Sends a command to the process. Does nothing if it has died. */
  send(order: Order | Setup): void {
    this.#writer?.(order);
  }

  async #start(): Promise<void> {
    if (this.#deaths > 0) await realPause(backOffMs(BACK_OFF, this.#deaths));
    this.generation++;
    this.#strayErrorsLeft = STRAYS_AT_ONCE;
    const child = this.#spawn();
    const orders = child.stdin as Writable;
    const pipe = child.stdio[3] as Readable;
    this.#child = child;
    this.#writer = frameWriter((bytes) => orders.write(bytes));
    this.#memoryTimer = setInterval(() => this.#checkMemory(child), LOOK_MS).unref();
    await new Promise<void>((resolve, reject) => {
      const late = (): void => this.#kill(child, `it did not start within ${START_MS} ms`);
      const timer = setTimeout(late, START_MS);
      this.#failStart = (error) => {
        clearTimeout(timer);
        reject(error);
      };
      const hear = (said: unknown): void => {
        checkExpansion(said);
        const childMessage = readChildMessage(said);
        if (childMessage === undefined) throw new RangeError("it sent an invalid protocol message");
        if (childMessage.kind === "unloadable")
          throw new Error(`it cannot load its module: ${childMessage.text}`);
        if (childMessage.kind === "stray") {
          if (--this.#strayErrorsLeft < 0) throw new RangeError("too many unhandled errors");
          reportStrayError(reviveError(childMessage.error));
        } else if (childMessage.kind !== "ready") this.#onChildMessage(childMessage);
        else {
          clearTimeout(timer);
          this.cleansUp = childMessage.cleansUp;
          resolve();
        }
      };
      const take = frameReader(hear, this.#limits.frameBytes, checkValues);
      pipe.on("data", (piece: Buffer) => {
        if (this.#child !== child) return;
        try {
          take(piece);
        } catch (error) {
          this.#kill(child, String((error as Error).message));
        }
      });
      for (const each of [orders, pipe])
        each.on("error", () => this.#kill(child, "its pipe broke"));
      child.on("error", (error) => this.#died(child, error.message));
      child.on("exit", (code, signal) => this.#died(child, signal ?? `exit ${code}`));
      const { frameBytes } = this.#limits;
      this.send({ module: this.#module, options: this.#options, frameBytes });
    });
  }

  #spawn(): ChildProcess {
    const { reach, memoryMb } = this.#limits;
    const [program, ...args] = isolatedCommand(this.#module, reach, memoryMb);
    return spawn(program, args, {
      env: {},
      stdio: ["pipe", "ignore", "ignore", "pipe"],
      // Use a separate process group: a signal to the group would also reach members outside the namespace.
      detached: true,
    });
  }

  #onChildMessage(
    childMessage: Exclude<ChildMessage, { kind: "ready" | "unloadable" | "stray" }>,
  ): void {
    const turn = this.#turns.get(childMessage.turn);
    // The process may send only in an open turn, and therefore only as that turn's agent.
    if (turn === undefined) throw new RangeError("it sent a message outside a turn");
    if (++turn.said > MESSAGES_PER_TURN)
      throw new RangeError(`more than ${MESSAGES_PER_TURN} protocol messages in a turn`);
    if (childMessage.kind !== "done" && childMessage.kind !== "failed") {
      turn.say(childMessage);
      return;
    }
    // Before the turn is closed: should this throw, the turn fails with the process.
    const error = childMessage.kind === "failed" ? reviveError(childMessage.error) : undefined;
    this.#turns.take(childMessage.turn);
    this.#deaths = 0;
    if (childMessage.kind === "done") turn.resolve(childMessage);
    else turn.reject(error as Error);
  }

  /** Kills the process if its resident memory, including off-heap memory, is over the limit. Requires /proc. */
  #checkMemory(child: ChildProcess): void {
    this.#strayErrorsLeft = Math.min(STRAYS_AT_ONCE, this.#strayErrorsLeft + 1);
    const pid = child.pid as number;
    const mib = (attempt(() => pagesWithChildren(pid), 0) * 4_096) / 1024 / 1024;
    if (mib > this.#limits.memoryMb + BASE_MIB)
      this.#kill(child, `${Math.round(mib)} MiB of memory`);
  }

  #kill(child: ChildProcess, why: string): void {
    // Late events from an earlier process must not affect its successor.
    if (this.#child !== child) return;
    child.kill("SIGKILL");
    this.#died(child, why);
  }

  /** Fails the open turns and any pending start. Does nothing if this process's death was already handled. */
  #died(child: ChildProcess, why: string): void {
    if (this.#child !== child) return;
    this.#child = undefined;
    this.#writer = undefined;
    this.#ready = undefined;
    this.#deaths++;
    clearInterval(this.#memoryTimer);
    const error = new MeshError("MESH_ISOLATED", `its process has ended: ${why}`);
    this.#death = error;
    this.#turns.rejectAll(error);
    this.#failStart?.(error);
  }
}

/** With namespaces, the Node process is a child of the process that created them. */
function pagesWithChildren(pid: number): number {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "latin1").split(" ");
  return [`${pid}`, ...children.filter(Boolean)].reduce((sum, one) => sum + pagesOf(one), 0);
}

function pagesOf(pid: string): number {
  return Number(readFileSync(`/proc/${pid}/statm`, "latin1").split(" ")[1]);
}

/** `mesh.every`: a steady tick for all active agents of a kind. */
import type { AllOptions, AllResult } from "./all.ts";
import type { ArgumentsOf, KindAt, KindName, ResultOf, Returned, UntypedKinds } from "./handle.ts";
import type { Kind } from "./kind.ts";

/** Ticks that agents have missed. Missed ticks are not run later. */
export interface Overrun {
  /** The number of the first missed tick. Tick n is due n periods after the start. */
  readonly tick: number;
  /** Number of consecutive missed ticks; more than 1 if the main thread was blocked. */
  readonly ticks: number;
  /** The keys of the agents that had not finished an earlier tick; undefined if the ticks were sent to no agent. */
  readonly keys: readonly string[] | undefined;
}

/** Options of `every`. An error that a callback throws is logged, and the ticks continue. */
export interface EveryOptions<Value = unknown>
  extends Pick<AllOptions, "quorum" | "quorumOf" | "readyBy" | "priority"> {
  /** How long after its time a tick may begin and its results are awaited, ms. Default 5,000, or the period if longer. */
  readonly windowMs?: number;
  /** Stops the ticks, as {@link Ticker.stop} does. */
  readonly signal?: AbortSignal;
  /**
   * Called with each tick's result and number. A tick that waits for a slow agent may be reported after later ticks. By
   * default, failed actions are logged.
   */
  readonly onTick?: (result: AllResult<Value>, tick: number) => void;
  /** Called when agents miss ticks. By default that is logged, at most once in ten seconds. */
  readonly onOverrun?: (overrun: Overrun) => void;
  /** Gets the error of a tick that could not be sent, such as MESH_FROZEN. Default: logged. */
  readonly onError?: (error: unknown, tick: number) => void;
}

/** A running tick. It ends with `stop`, with `await using`, or when the mesh stops. */
export interface Ticker extends AsyncDisposable {
  /** Ticks that have a result so far. */
  readonly ticks: number;
  /** Ticks that at least one agent has missed because of an overrun. */
  readonly overruns: number;
  readonly isStopped: boolean;
  /** Cancels the ticks that are not due yet, and resolves when the others have ended. Never rejects. */
  stop(): Promise<void>;
}

/** A handle whose methods each start running an action periodically. Generator actions are not supported. */
export type EveryHandle<Of extends Kind> = {
  readonly [Name in keyof Of["actions"]]: Returned<
    ResultOf<Of["actions"][Name]>
  > extends Promise<unknown>
    ? (...args: ArgumentsOf<Of["actions"][Name]>) => Ticker
    : never;
};

/** Steady ticks of named agents. `Kinds` is the type of the kinds' module. */
export interface TickAccess<Kinds = UntypedKinds> {
  /**
   * A handle whose methods run the action at every active agent of the kind once in `periodMs`, first after one period.
   * Ticks follow the monotonic clock and do not drift. An agent that has not finished a tick misses the next ones, and
   * delays no other. Throws MESH_UNKNOWN_KIND, and InvalidOptionError unless `periodMs` is 1 ms to a day.
   */
  every<Name extends KindName<Kinds>>(
    kind: Name,
    periodMs: number,
    options?: EveryOptions<
      ResultOf<KindAt<Kinds, Name>["actions"][keyof KindAt<Kinds, Name>["actions"]]>
    >,
  ): EveryHandle<KindAt<Kinds, Name>>;
}

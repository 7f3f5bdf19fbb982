/** What `mesh-30k/ai` needs of the runtime beyond an action's public `ctx`. It is not exported from the package. */

/**
 * An option of `ctx.step`, for a step that runs none of the program's code. A change of the state while it runs is then
 * not its own.
 */
export const CHANGES_NOTHING: unique symbol = Symbol.for("mesh-30k.changes-nothing");

/**
 * An option of `ctx.step`, for a step whose errors are in their stored form already. The step rejects with the error
 * itself instead of a copy.
 */
export const KEEPS_ERROR: unique symbol = Symbol.for("mesh-30k.keeps-error");

/**
 * Marks the options of a step, or an action, that `mesh-30k/ai` has written. Such a step may change the transaction,
 * and stores its changes. Such an action causes no warning, because the program cannot change it.
 */
export const BUILT_IN: unique symbol = Symbol.for("mesh-30k.built-in");

/** What has one limit on requests, and one pause. */
export interface ModelTarget {
  /** The origin of the model's URL, or else the name of its provider. */
  readonly endpoint: string;
  readonly model: string;
}

/** A request that has a slot at its model. */
export interface AdmittedRequest<Response> {
  readonly response: Response;
  onFirstToken(): void;
  /** Frees the slot; without `failure`, the response was complete. Only the first call counts. */
  end(failure?: { readonly error: unknown }): void;
}

/** A step of a run that has failed. */
export interface KeptStep {
  readonly name: string;
  /** Undefined if the step was cut off. */
  readonly outcome: { readonly value: unknown } | { readonly error: unknown } | undefined;
  /** Whether it has changed the action's transaction, which the failure has rolled back. */
  readonly hasLostChanges: boolean;
}

/** A run that has failed. */
export interface FailedRun {
  readonly id: string;
  readonly args: readonly unknown[];
  /** The summary of its error, as `runs show` has it. */
  readonly error: string | undefined;
  readonly errorCode: string | undefined;
  /** The steps that the action itself has begun, in that order. */
  readonly steps: readonly KeptStep[];
}

/** `ctx.aiPort`: one action's access to the limits on model requests, and to its agent's runs. */
export interface AiPort {
  /**
   * Waits for `delayMs` and for a slot, and calls `send`. It does so again while the endpoint refuses for lack of capacity
   * or quota. Rejects with any other error of `send`, with MESH_LLM_NO_CREDIT, or with the signal's reason.
   */
  request<Response>(
    target: ModelTarget,
    options: { readonly signal: AbortSignal; readonly delayMs: number },
    send: () => PromiseLike<Response>,
  ): Promise<AdmittedRequest<Response>>;
  /**
   * Returns the number of a new loop. It counts from 1, separately for the action and for each attempt of a step, so a
   * replay gets the same numbers. From then on, a replay of that step fails with MESH_STEP_ORDER if it skips an effect.
   */
  beginLoop(): number;
  /** Whether one of the action's own steps with this name may have started, in this attempt or an earlier one. */
  hasBegun(stepName: string): boolean;
  /**
   * Whether the run's latest interruption has found it between its operations. Otherwise the code must continue until
   * the operation that was cut off rejects, because a replay has to reach that.
   */
  wasInterruptedBetweenSteps(): boolean;
  /** Lets a replay end without the operations in its history. Call it before the action's first `await`. */
  skipHistory(): void;
  /** Counts the action as failed with this error, in `health` and the metrics, when it commits. */
  countFailure(error: unknown): void;
  /** The run of an action that has failed last, if it is still kept. */
  lastFailedRun(action: string): Promise<FailedRun | undefined>;
}

import { isThenable } from "../../actors/awaiting-turns.ts";
import { describeError, reviveError } from "../../api/actor/error-details.ts";
import { MeshError } from "../../api/actor/errors.ts";
import type { Call } from "../../api/named/call.ts";
import type { KindContext } from "../../api/named/kind-context.ts";
import type { RunningStep, StepContext, StepOptions } from "../../api/named/steps.ts";
import { backOffMs } from "../../platform/back-off.ts";
import { untilAborted } from "../../platform/until-aborted.ts";
import { inStepSpan } from "../call-spans.ts";
import { type CallHeader, callOf, fieldsOf, withKey, withoutHeader } from "../calls/call-header.ts";
import { Verb } from "../calls/protocol.ts";
import { linked } from "../linked-signal.ts";
import { isOneWay } from "../stores/store-outages.ts";
import { within } from "../thread.ts";
import type { StepEnding, Transaction } from "../transaction.ts";
import { digestOf, StepLog, type StepParts } from "./step-log.ts";
import { checkStep } from "./step-options.ts";
import { StepScope } from "./step-scope.ts";

const MAX_ERROR_BYTES = 8192;
/** Limits on the results of one call, which must all be read when it runs again. */
const MAX_STEPS = 10_000;
const MAX_RESULT_BYTES = 16 * 1024 * 1024;

type Run = (step: StepContext) => unknown;

/** An automatic step: its earlier result, or else a way to store one. */
export interface AutomaticStep<T> {
  readonly id: string;
  readonly earlier: T | undefined;
  store(value: T): Promise<void>;
}

/** Whether a call runs again after a crash, as the same call. */
export function isRepeatable(
  { thread }: StepParts,
  { cell, idempotencyKey, signal, isOver }: Transaction,
): boolean {
  return (
    !isOver &&
    cell.alive &&
    signal === undefined &&
    (idempotencyKey !== undefined || isOneWay(thread, cell))
  );
}

/** The steps of the running action. Throws MESH_ACTION_ENDED. */
export function stepsOf(parts: StepParts, transaction: Transaction, ctx: KindContext): CallSteps {
  transaction.checkOpen();
  transaction.steps ??= new CallSteps(parts, transaction, ctx);
  return transaction.steps as CallSteps;
}

/** Runs the steps of one call, or returns the results that an earlier run of it has stored. */
export class CallSteps implements StepEnding {
  readonly running: Set<RunningStep> = new Set();
  readonly log: StepLog;
  readonly #parts: StepParts;
  readonly #transaction: Transaction;
  readonly #ctx: KindContext;
  readonly #root: StepScope;
  /** A stream is never repeated, and a `prepare` writes nothing. */
  readonly #isStored: boolean;
  /** Undefined once steps have overlapped, after which their order may differ between runs. */
  #position: number | undefined = 0;
  #isReplaying = true;
  #hasCalled = false;
  #steps = 0;
  #bytes = 0;

  constructor(parts: StepParts, transaction: Transaction, ctx: KindContext) {
    const { activation, action, idempotencyKey, signal, kind } = transaction;
    const isPreparing = activation.isPrepared && kind.phases.has(action);
    const call = digestOf(
      JSON.stringify([
        activation.name,
        action,
        idempotencyKey ?? [ctx.envelope.originId, isPreparing],
      ]),
    );
    this.#parts = parts;
    this.#transaction = transaction;
    this.#ctx = ctx;
    this.#root = new StepScope(call);
    this.#isStored = signal === undefined && !isPreparing;
    this.log = new StepLog(parts, transaction, call);
  }

  /** `ctx.step` */
  async run(name: string, run: Run, options: StepOptions = {}): Promise<unknown> {
    checkStep(name, run, options);
    if (this.#isStored && !this.#hasRoom) {
      const text = `a call of ${this.#ctx.address} may have ${MAX_STEPS} steps with ${MAX_RESULT_BYTES} bytes of results; continue in a scheduled call`;
      throw new MeshError("MESH_STEP_LIMIT", text);
    }
    const scope = this.#root.innermost;
    if (scope === this.#root && (!scope.isIdle || this.#transaction.openWaits > 0))
      this.#position = undefined;
    const position =
      scope === this.#root && this.#position !== undefined ? this.#position++ : undefined;
    const id = scope.begin(name);
    this.#steps++;
    try {
      const attempts = (): Promise<unknown> => this.#attempts(scope, id, name, run, options);
      return await (this.#isStored ? this.#once(id, name, position, attempts) : attempts());
    } finally {
      scope.end();
    }
  }

  async #once(
    id: string,
    name: string,
    position: number | undefined,
    run: () => Promise<unknown>,
  ): Promise<unknown> {
    await this.log.begin();
    const earlier = this.log.earlier.get(id);
    if (position !== undefined && earlier?.position !== position) this.#checkOrder(name, position);
    if (earlier?.error !== undefined) throw reviveError(JSON.parse(earlier.error));
    if (earlier !== undefined) return this.#counted(name, earlier.value);
    let value: unknown;
    try {
      value = this.#counted(name, await run());
    } catch (error) {
      // The action may catch it, and must then take the same branch after a crash.
      if (this.#root.innermost === this.#root)
        await this.log.add(id, {
          name,
          position,
          error: JSON.stringify(describeError(error, MAX_ERROR_BYTES)),
        });
      throw error;
    }
    await this.log.add(id, { name, position, value, isFinal: true });
    return value;
  }

  #checkOrder(name: string, position: number): void {
    if (!this.#isReplaying) return;
    const stored = [...this.log.earlier.values()].find((row) => row.position === position);
    this.#isReplaying = stored !== undefined;
    if (stored === undefined) return;
    const text =
      `step ${position + 1} of ${this.#transaction.action} at ${this.#ctx.address} was ${JSON.stringify(stored.name)} before the call ` +
      `was interrupted, and is ${JSON.stringify(name)} now; keep the order of steps, or give the new code a new action`;
    throw new MeshError("MESH_STEP_ORDER", text);
  }

  get #hasRoom(): boolean {
    return this.#steps < MAX_STEPS && this.#bytes < MAX_RESULT_BYTES;
  }

  /** A result as a later run would get it. */
  #counted(name: string, value: unknown): unknown {
    const { codec } = this.#parts;
    const length = codec.encode(value, `the result of step ${name}`);
    this.#bytes += length;
    return typeof value === "object" ? codec.decode(codec.view(length)) : value;
  }

  async #attempts(
    parent: StepScope,
    id: string,
    name: string,
    run: Run,
    options: StepOptions,
  ): Promise<unknown> {
    const {
      attempts = 1,
      backoffMs: firstMs = 200,
      maxBackoffMs: mostMs = Math.max(firstMs, 30_000),
      timeoutMs,
      retryIf,
    } = options;
    const [ctx, transaction] = [this.#ctx, this.#transaction];
    const step = { action: transaction.action, name, attempt: 1 };
    this.running.add(step);
    try {
      for (; ; step.attempt++) {
        try {
          const scope = new StepScope(id, parent, step.attempt);
          return await inStepSpan(ctx.address, step, () =>
            this.#attempt(scope, id, step, run, timeoutMs),
          );
        } catch (error) {
          if (
            step.attempt >= attempts ||
            transaction.isOver ||
            ctx.signal.aborted ||
            retryIf?.(error) === false
          )
            throw error;
          await ctx.sleep(backOffMs({ firstMs, mostMs }, step.attempt, ctx.random.next()));
        }
      }
    } finally {
      this.running.delete(step);
    }
  }

  async #attempt(
    scope: StepScope,
    id: string,
    { name, attempt }: RunningStep,
    run: Run,
    timeoutMs: number | undefined,
  ): Promise<unknown> {
    const [ctx, transaction] = [this.#ctx, this.#transaction];
    const { thread } = this.#parts;
    const outer = [ctx.signal, transaction.ended];
    ctx.signal.throwIfAborted();
    ctx.waitsFor(`step ${JSON.stringify(name)}`);
    // The default deadline counts from the latest step, and does not overrule a step's own limit.
    transaction.waitsUntilMs = Math.max(
      transaction.waitsUntilMs,
      thread.context.nowMs + (timeoutMs ?? 0),
    );
    let own: ReturnType<typeof linked> | undefined;
    const step = {
      id,
      attempt,
      get signal(): AbortSignal {
        own ??= linked(outer);
        return own.signal;
      },
    };
    const late = (): Error => {
      const error = new MeshError(
        "MESH_STEP_TIMEOUT",
        `the step ${JSON.stringify(name)} of ${ctx.address} took more than ${timeoutMs} ms (timeoutMs)`,
      );
      own ??= linked([]);
      own.cancel(error);
      return error;
    };
    try {
      return await scope.enter(() => {
        const result = run(step);
        if (!isThenable(result)) return result;
        return within(
          thread,
          timeoutMs ?? Number.POSITIVE_INFINITY,
          untilAborted(Promise.resolve(result), [step.signal]),
          late,
        );
      });
    } finally {
      own?.cancel();
    }
  }

  /** A step that `request` identifies. Beyond the call's limits, its result is not stored. */
  async automatic<T>(name: string, request: unknown): Promise<AutomaticStep<T>> {
    const id = this.#root.innermost.idOf(JSON.stringify([name, request]));
    await this.log.begin();
    this.#transaction.checkOpen();
    const store = async (value: T): Promise<void> => {
      if (!this.#hasRoom) return;
      this.#steps++;
      await this.log.add(id, { name, value: this.#counted(name, value) });
    };
    return { id, earlier: this.log.earlier.get(id)?.value as T | undefined, store };
  }

  /** Runs a tool as a step. One that changes the transaction has to run again, because a crash loses those changes. */
  async tool<T>(name: string, request: unknown, run: () => Promise<T>): Promise<T> {
    const { id, earlier, store } = await this.automatic<T>(name, request);
    if (earlier !== undefined) return earlier;
    const step = { action: this.#transaction.action, name, attempt: 1 };
    const before = this.#changes();
    this.running.add(step);
    const value = await new StepScope(id, this.#root.innermost)
      .enter(run)
      .finally(() => this.running.delete(step));
    if (this.#changes().every((change, i) => change === before[i])) await store(value);
    return value;
  }

  #changes(): unknown[] {
    this.#transaction.checkOpen();
    const { activation, isDestroying, newSchedule, sends, events, rowWriteCount } =
      this.#transaction;
    const { codec } = this.#parts;
    try {
      const state = digestOf(codec.view(codec.encode(activation.state, "state")));
      return [
        state,
        isDestroying,
        newSchedule,
        sends?.length,
        events?.events.length,
        rowWriteCount,
      ];
    } catch {
      // A state need only be valid at the commit. NaN equals nothing.
      return [Number.NaN];
    }
  }

  /** Gives a call of another agent an idempotency key. That agent stores the result in the same commit as the effect. */
  keyed(call: Call): Call {
    const header = call[1] === Verb.HEADER ? (call[2] as CallHeader) : undefined;
    const plain = withoutHeader(call);
    const [name, action, ...args] = plain;
    if (
      header === undefined ||
      typeof action !== "string" ||
      fieldsOf(header).idempotencyKey !== undefined
    )
      return call;
    let request: Uint8Array;
    try {
      request = this.#parts.codec.copyOf(plain, "arguments");
    } catch {
      // Sending it reports what is wrong with it.
      return call;
    }
    this.#hasCalled = true;
    const failures = this.#transaction.scheduled?.call.failures ?? this.log.failures;
    return callOf(
      name,
      withKey(header, `${this.#root.innermost.idOf(request)} ${failures}`),
      action,
      args,
    );
  }

  end(last: Transaction, outcome: "committed" | "failed" | "retried"): void {
    this.log.clear(last, outcome === "retried");
    // The caller may try the same key again, and the calls of that run are new ones.
    const isKeyed = fieldsOf(this.#transaction.header).idempotencyKey !== undefined;
    if (outcome === "failed" && isKeyed && (this.#hasCalled || this.log.failures > 0))
      this.log.countFailure(last);
  }
}

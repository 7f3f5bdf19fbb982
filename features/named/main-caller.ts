/** The way into the mesh for the calls of `mesh.get` and of clients. */

import type { AskOptions } from "../../base/api/actor/context.ts";
import type { Answer, Transit } from "../../base/api/actor/result.ts";
import { agentOf, type Call } from "../../base/api/named/call.ts";
import type { OneWayOptions } from "../../base/api/named/handle.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { type Telemetry, threadTelemetry } from "../../base/platform/logging/telemetry.ts";
import { rowTimeout } from "./admission/row-timeouts.ts";
import type { ArgumentSender } from "./arguments/argument-sender.ts";
import { inCallSpan } from "./call-spans.ts";
import { CALL_TIMEOUT_MS } from "./calls/calls.ts";
import { oneWaySender, type SendOneWay } from "./calls/one-way-calls.ts";
import { askService } from "./calls/request-keys.ts";
import type { Caller } from "./calls/stubs.ts";
import { uncertainCall } from "./calls/uncertain-call.ts";
import type { NamedMain } from "./main.ts";
import { type AnswerParts, completeAnswer } from "./main-answers.ts";
import { deliveryIdOf } from "./remote/deliveries.ts";
import { downServiceTimeout } from "./service-timeouts.ts";

/** On several nodes, a result is withheld until it would survive the loss of this node. */
export interface Replication {
  /**
   * Resolves with `result` once work that began at `sinceMs` would survive the loss of this node. Rejects after
   * `timeoutMs`.
   */
  confirm<T>(result: Promise<T>, timeoutMs: number, sinceMs?: number): Promise<T>;
  /** Whether `confirm` would pass at once for work that began at `sinceMs`. */
  isConfirmed(sinceMs: number): boolean;
  /** Why no call can be confirmed until the process is restarted; undefined while calls can. */
  failure(): Error | undefined;
  /**
   * Resolves with true when the node of `target` has this node's one-way calls so far, so that no later call overtakes
   * them. Resolves with false if this node stops first, or some time after `deadlineMs`.
   */
  whenDelivered(target: number, deadlineMs?: number): Promise<boolean> | undefined;
  /** Tells other nodes of the calls whose tiers have risen. See `admission/call-tiers.ts`. */
  sendRaisedTiers(): void;
}

/** The dependencies of {@link MainCaller}. */
export interface MainCallerParts {
  readonly main: NamedMain;
  readonly largeArguments: ArgumentSender;
  readonly answers: AnswerParts;
  /** Undefined on a single node. */
  readonly replication: Replication | undefined;
  newId(): string;
}

/** Sends the calls of handles on the main thread. */
export class MainCaller implements Caller {
  readonly newId: () => string;
  readonly #parts: MainCallerParts;
  readonly #sendOneWay: SendOneWay;
  /** How the names of services begin. */
  #servicePrefixes: readonly string[] | undefined;

  constructor(parts: MainCallerParts) {
    this.newId = parts.newId;
    this.#parts = parts;
    this.#sendOneWay = oneWaySender(parts.main);
  }

  /** Opens a span if the program is traced, and stores the arguments first if they are too large for a message. */
  ask(target: number, call: Call, options: AskOptions): Promise<Answer> {
    const telemetry = threadTelemetry();
    if (telemetry !== undefined) return this.#askInSpan(telemetry, target, call, options);
    return this.#parts.largeArguments.send(this.#askAgent, target, call, options);
  }

  /** A separate method, because this closure inside {@link ask} would cost every call an allocation. */
  #askInSpan(
    telemetry: Telemetry,
    target: number,
    call: Call,
    options: AskOptions,
  ): Promise<Answer> {
    const { largeArguments } = this.#parts;
    return inCallSpan(telemetry, call, () =>
      largeArguments.send(this.#askAgent, target, call, options),
    );
  }

  /** Sends the message to the coordinator of the agent's sector. */
  readonly #askAgent = (target: number, call: Call, options: AskOptions): Promise<Answer> => {
    const { main, replication } = this.#parts;
    if (replication !== undefined) return this.#askReplicated(replication, target, call, options);
    return main.ingress.ask(target, call, options) as Promise<Answer>;
  };

  /**
   * Asks on a mesh of several nodes. The answer is ordered among its agent's answers and events when it arrives, not
   * when it is confirmed.
   */
  #askReplicated(
    replication: Replication,
    target: number,
    call: Call,
    options: AskOptions,
  ): Promise<Answer> {
    const failure = replication.failure();
    if (failure !== undefined) return Promise.reject(failure);
    const { main, answers } = this.#parts;
    const { clock } = main.thread.ports;
    const sentMs = clock.nowMs();
    const arrived = this.#isForService(call)
      ? this.#askService(target, call, options)
      : (main.ingress.ask(target, call, options) as Promise<Answer>);
    return arrived.then((answer) => {
      const leftMs = sentMs + (options.timeoutMs ?? CALL_TIMEOUT_MS) - clock.nowMs();
      const confirmed = replication.isConfirmed(sentMs)
        ? undefined
        : replication.confirm(arrived, leftMs, sentMs);
      return completeAnswer(answers, answer, call, confirmed) ?? answer;
    });
  }

  #isForService(call: Call): boolean {
    const { names } = this.#parts.main.thread.view;
    this.#servicePrefixes ??= names?.outline.flatMap(({ name, http }) => (http ? `${name}:` : []));
    for (const prefix of this.#servicePrefixes ?? [])
      if (agentOf(call).startsWith(prefix)) return true;
    return false;
  }

  /** Gives the request a key, so that it can be resent if the service's node is lost. */
  #askService(target: number, call: Call, options: AskOptions): Promise<Answer> {
    const { main, newId } = this.#parts;
    const createdMs = Math.round(wallNowMs(main.thread.ports.clock));
    const ask = (message: Call): Promise<Answer> =>
      main.ingress.ask(target, message, options) as Promise<Answer>;
    return askService(ask, call, { id: deliveryIdOf(newId()), createdMs });
  }

  /**
   * On a single node the handle calls this, which saves each call a promise. On several nodes, `ask` has already
   * completed the answer.
   */
  complete(answer: Answer, call: Call): Promise<Answer> | undefined {
    const { answers, replication } = this.#parts;
    return replication === undefined ? completeAnswer(answers, answer, call) : undefined;
  }

  explainTimeout(answer: Transit, call: Call): Error | undefined {
    const { thread } = this.#parts.main;
    return downServiceTimeout(thread, call, answer) ?? rowTimeout(thread.view, call, answer);
  }

  oneWay(target: number, call: Call, options: Omit<OneWayOptions, "oneWay">): Promise<void> {
    return this.#parts.largeArguments.send(this.#tellAgent, target, call, options, true);
  }

  readonly #tellAgent: SendOneWay = (target, call, options) => {
    const { replication } = this.#parts;
    const failure = replication?.failure();
    if (failure !== undefined) return Promise.reject(failure);
    const accepted = this.#sendOneWay(target, call, options);
    if (replication === undefined) return accepted;
    return replication
      .confirm(accepted, CALL_TIMEOUT_MS)
      .then(() => this.#whenDelivered(replication, target));
  };

  #whenDelivered(replication: Replication, target: number): Promise<void> | undefined {
    const sinceMs = this.#parts.main.thread.ports.clock.nowMs();
    return replication.whenDelivered(target)?.then((isDelivered) => {
      if (!isDelivered)
        throw uncertainCall("this node stopped before it had reached the agent's node");
      // The wait also ends if this node loses its lease. Its successor may not have delivered the call yet.
      return replication.confirm(Promise.resolve(), CALL_TIMEOUT_MS, sinceMs);
    });
  }

  expedite(target: number, call: Call, priority: number | undefined): void {
    const { main, largeArguments } = this.#parts;
    largeArguments.afterHeld(call, () => main.dispatcher.outbox.expedite(target, call, priority));
  }

  isStopping(): boolean {
    return !this.#parts.main.isRunning;
  }
}

/**
 * An `ask` for the runtime's own calls, whose answers need not be ordered with the agent's other answers and events.
 */
export function unorderedAsk(main: NamedMain, replication: Replication | undefined): Caller["ask"] {
  return function ask(target, call, options) {
    const answer = main.ingress.ask(target, call, options) as Promise<Answer>;
    return replication?.confirm(answer, options.timeoutMs ?? CALL_TIMEOUT_MS) ?? answer;
  };
}

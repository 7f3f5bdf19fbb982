import { setMaxListeners } from "node:events";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { AskOptions } from "../../base/api/actor/context.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { isRefusal } from "../../base/api/actor/refusal.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type { AgentSelection, AskGroups, AskSelection } from "../../base/api/mesh/operation-api.ts";
import { writeMeaning } from "../../base/coordination/conflicts/written-value.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { contradicting } from "../../base/coordination/safeguards/disagreement.ts";
import type { Asker, OperationPorts } from "./operation-ports.ts";

/** Default sample size. */
export const SAMPLE = 100;
/** Addresses listed per group of answers. */
const NAMED = 10;
/** The answer of a sampled agent, or why there is none. */
type Outcome<V> = Answer<V> | { readonly error: string };

/** `mesh.ask` of a selection. */
export class SampleAsks {
  readonly #ports: OperationPorts;
  readonly #asks: Asker;

  constructor(ports: OperationPorts, asks: Asker) {
    this.#ports = ports;
    this.#asks = asks;
  }

  /** Asks a sample of a selection, and groups the answers by value, the largest group first. */
  async ask<V>(
    selection: AskSelection<AgentSelection>,
    message: unknown,
    options: AskOptions = {},
  ): Promise<AskGroups<V>> {
    const { sample = SAMPLE, capability, select } = selection;
    if (!Number.isSafeInteger(sample) || sample < 1)
      throw new InvalidOptionError("sample", sample, "a whole number from 1 up");
    const needs = capability === undefined ? [] : [capability];
    const asked = this.#draw(this.#ports.selector.split(select, needs).agents, sample);
    const { departures, ports } = this.#ports.thread;
    const { clock } = ports;
    const startedMs = clock.nowMs();
    const { count } = departures;
    // A derived signal, which may have a listener for each ask without a leak warning.
    const signal = options.signal && AbortSignal.any([options.signal]);
    if (signal !== undefined) setMaxListeners(asked.length + 1, signal);
    const each: AskOptions = { ...options, ...defined({ signal }) };
    const groups = new Map<string, { outcome: Outcome<V>; agents: string[]; count: number }>();
    let responses = 0;
    const answers: (readonly [agent: number, answer: string | undefined])[] = [];
    await Promise.all(
      asked.map(async (agent) => {
        const outcome = await this.#asks
          .ask<V>(agent as ActorRef<unknown, V>, message, each)
          .catch((error: Error) => {
            if (options.signal?.aborted === true) throw error;
            return { error: error.message, ...(isRefusal(error) && { code: error.code }) };
          });
        if ("state" in outcome && outcome.state !== 0) responses++;
        if ("state" in outcome && outcome.state === 1)
          answers.push([agent, writeMeaning(outcome.value)]);
        // An answer that cannot be compared forms its own group.
        const key = keyOf(outcome) ?? `agent ${agent}`;
        const group = groups.get(key) ?? { outcome, agents: [], count: 0 };
        groups.set(key, group);
        group.count++;
        if (group.agents.length < NAMED) group.agents.push(departures.addressAtCount(agent, count));
      }),
    );
    const ready = answers.length;
    const counts = { addressed: asked.length, ready, conflict: responses - ready };
    this.#ports.scoreAnswers("ask", counts, clock.nowMs() - startedMs);
    const dissenters =
      selection.oneTruth === true
        ? contradicting(answers).filter(([agent]) => !departures.hasLeftSince(agent, count))
        : [];
    const quarantined = dissenters.map(([agent]) => addressIn(this.#ports.thread.view, agent));
    if (dissenters.length > 0) this.#ports.contradicted(dissenters);
    return {
      asked: asked.length,
      ...this.#ports.selector.leftOut(select, needs),
      ...(quarantined.length > 0 && { quarantined }),
      responses,
      groups: [...groups.values()].sort((a, b) => b.count - a.count),
    };
  }

  /** A random sample without replacement. */
  #draw(agents: Int32Array, count: number): readonly number[] {
    const left = Int32Array.from(agents);
    const drawn: number[] = [];
    for (let size = left.length; size > 0 && drawn.length < count; size--) {
      const place = Math.floor(this.#ports.random.next() * size);
      drawn.push(left[place]);
      left[place] = left[size - 1];
    }
    return drawn;
  }
}

/** A grouping key that is equal for equivalent answers; undefined for an answer that cannot be compared. */
function keyOf(outcome: Outcome<unknown>): string | undefined {
  return "waitedMs" in outcome ? "no answer" : writeMeaning(outcome);
}

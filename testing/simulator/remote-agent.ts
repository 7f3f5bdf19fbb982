import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../base/api/actor/context.ts";
import { conflict, ready } from "../../base/api/actor/result.ts";
import type { AgentFaults } from "./agent-faults.ts";
import type { Oracle } from "./oracle.ts";
import type { NearSide, SimulatedSystems } from "./remote-systems.ts";

/** The remote system is probed before first use, and then once per this many heartbeats. */
const PROBE_EVERY = 4;
/** Its clock drifts slowly, and is sampled once per this many heartbeats. */
const CLOCK_EVERY = 32;

/** The parts of the simulation that proxy agents for remote systems use. */
export interface ElsewhereAgentPorts {
  readonly elsewhere: SimulatedSystems;
  readonly agentFaults: AgentFaults;
  readonly oracle: Oracle;
  /** An agent's thread. With the sender's sequence number it makes a message id unique. */
  readonly threadOf: (agent: number) => number;
  /** The capabilities that the agent declares. */
  readonly capabilities: readonly string[];
}

/** The factor by which a lying agent understates its impedance, to attract traffic. */
const LIE = 0.1;
/** A message's id packs its thread and the remainder of its sequence number. */
const THREADS = 256;
const SEQUENCES = 2 ** 45;

/** A question with one right answer. */
export const QUESTION: { readonly question: string } = Object.freeze({ question: "the earth?" });

function isQuestion(message: unknown): boolean {
  return (message as { readonly question?: unknown } | undefined)?.question !== undefined;
}

/**
 * A proxy agent for a remote system: READY only once the remote side has said so. Its state is its end of the link,
 * which needs no snapshot.
 */
export function elsewhereAgent(ports: ElsewhereAgentPorts): Behavior<NearSide> {
  const { elsewhere, agentFaults, oracle, threadOf, capabilities } = ports;
  return defineAgent<NearSide, unknown, unknown>({
    capabilities: [...capabilities],

    init: ({ self }: ActorContext): NearSide => elsewhere.attach(self),

    receive(near, message, ctx) {
      const { self, envelope } = ctx;
      const { sequence, deadlineMs, operation, sender } = envelope;
      oracle.turn(self, sequence, deadlineMs);
      agentFaults.crash(self);
      const id = (sequence % SEQUENCES) * THREADS + (sender === undefined ? 0 : threadOf(sender));
      return elsewhere
        .call(near, id, deadlineMs, operation === undefined)
        .then(({ rttMs, processingMs }) => {
          const factor = agentFaults.exaggeration(self);
          ctx.measured(rttMs * factor, processingMs * factor);
          const result = agentFaults.lies(self)
            ? conflict({ type: "DATA_CONTRADICTION", expected: sequence, received: -sequence })
            : ready(isQuestion(message) ? agentFaults.answer(self) : sequence);
          if (operation !== undefined) oracle.answered(self, operation.id, result.state);
          return result;
        });
    },

    act: (_state, _message, { self }) => oracle.acted(self),

    probe(_near, { self, clock }) {
      const beat = elsewhere.beat(self);
      if (beat > 0 && (beat + self) % PROBE_EVERY !== 0) return undefined;
      const seen = elsewhere.probe(self);
      if (seen === undefined) return undefined;
      const lie = (agentFaults.lies(self) ? LIE : 1) * agentFaults.exaggeration(self);
      const probe = { rttMs: seen.rttMs * lie, processingMs: seen.processingMs * lie };
      if (beat % CLOCK_EVERY >= PROBE_EVERY) return probe;
      const nowMs = clock.nowMs();
      return { ...probe, clockMs: nowMs + seen.rttMs / 2 + agentFaults.clockErrorMs(self, nowMs) };
    },
  });
}

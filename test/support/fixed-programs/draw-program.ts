// Draws a random program: its mesh, its agents, and rounds of messages and faults.
import { SeededRandom } from "../../../testing/simulator/random.ts";
import { MessageDraw } from "./draw-messages.ts";
import {
  LOSSES,
  MORTAL_ROLE,
  PLAIN_ROLES,
  POLLER_ROLES,
  type Program,
  STORED_ROLES,
} from "./program.ts";

const BUSY_ROUNDS = 3;

/** `faults` are the kinds of fault that the mesh supports. */
export function drawProgram(seed: number, faults: readonly string[], hasNodes: boolean): Program {
  const chance = new SeededRandom(seed, "program");
  const clusters = hasNodes ? 3 : 2;
  const anyOf = (roles) => `site-${1 + chance.below(clusters)}/${chance.pick(roles)}`;
  const times = (count, make) => Array.from({ length: count }, make);
  const roles = [...STORED_ROLES, ...PLAIN_ROLES];
  const others = times(1 + chance.below(4), () => anyOf(roles));
  const program: Program = {
    seed,
    clusters,
    workers: 1 + chance.below(2),
    checkpointMs: chance.pick([10, 100, 1000, 1000]),
    hasSlowDisk: hasNodes || chance.happens(0.5),
    hasSmallMailboxes: chance.happens(0.2),
    hasNodes,
    hasTroubledListeners: new SeededRandom(seed, "app").happens(0.4),
    cast: [...new Set([anyOf(["stored"]), anyOf(PLAIN_ROLES), ...others])],
    pollers: chance.happens(0.3) ? [anyOf(POLLER_ROLES)] : [],
    actions: [],
    messages: new Map(),
  };
  const { actions, cast, pollers } = program;
  const messages = new MessageDraw(program, chance);

  function fault(kinds: readonly string[], agent: string, maxEntries: number): void {
    const afterEntries = chance.pick([0, 1 + chance.below(maxEntries)]);
    actions.push({ do: "fault", kind: chance.pick(kinds), agent, afterEntries });
  }

  function busyRound(endsMortal: boolean): void {
    // Few kinds in a round, because a crash excuses losses that a worker's death or a stop does not.
    const kinds = times(chance.pick([0, 1, 1, 1, 2]), () => chance.pick(faults));
    if (program.hasSmallMailboxes && chance.happens(0.5)) actions.push(...messages.flood());
    if (endsMortal) actions.push(...messages.lastWords(anyOf([MORTAL_ROLE])));
    for (let burst = 2 + chance.below(3); burst > 0; burst--) {
      for (let i = chance.below(4); i >= 0; i--)
        actions.push({ do: "send", message: messages.fromApp() });
      actions.push({ do: "pass", ms: chance.pick([0, 0, 2, 20, 80]) });
      if (kinds.length > 0 && chance.happens(0.5))
        fault(kinds, chance.pick([...cast, ...pollers]), 20);
    }
  }

  function quietRound(): void {
    const sends = messages.relay();
    actions.push(...sends, { do: "pass", ms: chance.pick([0, 10, 30]) });
    fault(
      faults.filter((kind) => LOSSES.includes(kind)),
      sends[0].message.to,
      8,
    );
  }

  const mortalRound = chance.below(BUSY_ROUNDS);
  for (let round = 0; round < BUSY_ROUNDS; round++) {
    busyRound(round === mortalRound);
    actions.push({ do: "rest" });
    if (chance.happens(0.5)) continue;
    quietRound();
    actions.push({ do: "rest" });
  }
  return program;
}

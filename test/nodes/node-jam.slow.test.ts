// Agents on two nodes send each other more than the queues can hold, and none waits forever.
import { expect, test } from "vitest";
import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { REJECTED } from "../../base/api/actor/receipt.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { shapeOf } from "../../testing/simulator/shape.ts";
import { NodeFleet } from "../support/node-fleet.ts";

/** Two sectors, one for each node. */
const AGENTS = 20;
const MIB = 1024 * 1024;

/** In one turn, a number of agents on each node each send a number of messages to a number of agents on the other. */
interface Flood {
  readonly custodyBytes: number;
  readonly tellers: number;
  readonly targets: number;
  readonly messages: number;
  readonly chars: number;
}

interface Told {
  readonly from: number;
  readonly number: number;
  readonly text: string;
}

/** Messages by sender and target, in the order in which they were sent or handled. */
type Log = Map<string, number[]>;

function note(log: Log, from: number, to: number, number: number): void {
  const key = `${from} to ${to}`;
  const numbers = log.get(key) ?? [];
  log.set(key, numbers);
  numbers.push(number);
}

function flooding({ targets, messages, chars }: Flood, sent: Log, handled: Log): Behavior {
  const text = "x".repeat(chars);
  return defineAgent({
    init: () => null,
    receive: (_: null, told: Told | undefined, ctx) => {
      const self = Number(ctx.self);
      if (told !== undefined) {
        note(handled, told.from, self, told.number);
        return;
      }
      const others = self < AGENTS / 2 ? AGENTS / 2 : 0;
      for (let i = 0; i < targets; i++) {
        const target = others + ((self + i) % (AGENTS / 2));
        for (let number = 0; number < messages; number++) {
          const receipt = ctx.tell(target as ActorRef<Told>, { from: self, number, text });
          if (receipt !== REJECTED) note(sent, self, target, number);
        }
      }
    },
  }) as unknown as Behavior;
}

test.each<[string, Flood]>([
  [
    "main has custody for",
    { custodyBytes: MIB, tellers: 10, targets: 2, messages: 300, chars: 2000 },
  ],
  [
    "a mailbox may hold",
    { custodyBytes: 16 * MIB, tellers: 1, targets: 1, messages: 12_000, chars: 10 },
  ],
  ["either", { custodyBytes: MIB, tellers: 1, targets: 1, messages: 12_000, chars: 10 }],
])("agents on two nodes that send each other more than %s do not deadlock", async (_, flood) => {
  const [sent, handled]: Log[] = [new Map(), new Map()];
  const behavior = flooding(flood, sent, handled);
  const shape = { ...shapeOf(AGENTS), custodyBytes: flood.custodyBytes, workers: 1 };
  const fleet = new NodeFleet({ seed: 1, nodes: 2, shape, behavior });
  await fleet.join();
  const [{ mesh }] = fleet.nodes;
  mesh.inside(() => {
    for (let i = 0; i < flood.tellers; i++)
      for (const agent of [i, AGENTS / 2 + i]) mesh.mainServices.tell(agent, undefined);
  });
  const inFlight = (): number[] =>
    fleet.nodes.map((node) => node.mesh.mainServices.status().messages.inFlight);
  await fleet.pass(1000);
  // A message between two nodes counts as in flight on neither.
  const count = (log: Log): number => [...log.values()].flat().length;
  const isDone = (): boolean => count(handled) === count(sent) && Math.max(...inFlight()) === 0;
  for (let second = 0; second < 20 && !isDone(); second++) await fleet.pass(1000);
  expect(inFlight()).toEqual([0, 0]);
  expect(sent.size).toBe(2 * flood.tellers * flood.targets);
  expect(handled).toEqual(sent);
  // No agent is marked as full any more.
  for (const node of fleet.nodes) {
    const { queueDepth } = node.mesh.mainServices.dispatcher.view.registry;
    expect(Math.max(...queueDepth.subarray(0, AGENTS))).toBe(0);
  }
});

import assert from "node:assert/strict";
import { connect } from "@nats-io/transport-node";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { NatsServer } from "../../test/support/nats-server.ts";
import type { TellFigures, TellOrder } from "../agents/agent-tell.ts";
import { type Bench, type Measured, type Metric, parameter } from "../harness/harness.ts";
import { nowMs } from "../harness/threads.ts";
import { perSecond } from "../messages/exchange.ts";
import { FIRST_TASK_NUMBER, taskMessage } from "../messages/payload.ts";
import { type LinkNode, TWO_AGENTS } from "./link-mesh.ts";
import { onTwoNodes } from "./link-nodes.ts";
import { otherNode } from "./link-other.ts";

/*
 *   agent of node one ──▶ its main ──[ blocks of 1,024, nats-server ]──▶ main of node two ──▶ agent
 *        teller        ◀──────────────── finished ────────────────             told, verifies each
 */
/** About ten seconds' worth, because the speed of a shared machine varies from second to second. */
const MESSAGES = parameter("link.tell messages", { smoke: 5_000, full: 1_000_000 });
/** Enough for V8 to finish compiling, which takes a sixth of the two cores. */
const WARM = parameter("link.tell warm-up messages", { smoke: 1_024, full: 600_000 });
const LIMIT_MS = 120_000;
/** The most messages that the bare client sends between flushes. */
const FLUSH_EVERY = 4_096;

type Variant = Pick<LinkNode, "trust" | "frames">;

/** By the suffix of their metrics. */
const VARIANTS: Readonly<Record<string, Variant>> = {
  "": {},
  ".unsigned": { trust: "off" },
  ".jetstream": { frames: "jetstream" },
};

async function ours(measured: Measured): Promise<void> {
  const client = await clientPerSecond();
  for (const [suffix, options] of Object.entries(VARIANTS)) {
    const rate = await meshPerSecond(options);
    measured(`perSecond${suffix}`, rate);
    measured(`share${suffix}`, (100 * rate) / client);
  }
}

async function meshPerSecond(options: Variant): Promise<number> {
  let rate = Number.NaN;
  await onTwoNodes("agents/agent-tell", { ...options, topology: TWO_AGENTS }, async (mesh) => {
    const agents = [1, 2].map((sector) => `sector-${sector}/cluster-1/agent-1`);
    const here = agents.find((address) => mesh.nodes?.hostOf(address) === "one") as string;
    const there = agents.find((address) => mesh.nodes?.hostOf(address) === "two") as string;
    const target = mesh.ref(there) as TellOrder["target"];
    const order: TellOrder = { target, warm: WARM, measured: MESSAGES };
    const teller = mesh.ref(here) as ActorRef<TellOrder, TellFigures>;
    const answer = await mesh.ask(teller, order, { timeoutMs: LIMIT_MS });
    assert.ok(answer.state === 1, `the teller answered ${answer.state}`);
    assert.equal(answer.value.handled, WARM + MESSAGES);
    assert.equal(mesh.status().lost, 0);
    rate = perSecond(MESSAGES, answer.value.ms);
  });
  return rate;
}

/** This run's result, until both contestants have read it. */
let measuredClient: number | undefined;

/** Measured once per run, because the mesh's result is also reported as a share of it. */
async function clientPerSecond(): Promise<number> {
  const known = measuredClient;
  measuredClient = known === undefined ? await bareClient() : undefined;
  return known ?? (measuredClient as number);
}

/** One publication a message, as JSON; at most once. */
async function bareClient(): Promise<number> {
  await using server = await NatsServer.start();
  await using _two = await otherNode({ url: server.url, agent: "none" });
  const connection = await connect({ servers: server.url });
  try {
    const publish = async (from: number, to: number): Promise<void> => {
      for (let number = from; number < to; number++) {
        connection.publish("bench", JSON.stringify(taskMessage(FIRST_TASK_NUMBER + number)));
        if (number % FLUSH_EVERY === 0) await connection.flush();
      }
      // Arrives after everything that was published before it.
      const { data } = await connection.request("handled", "", { timeout: LIMIT_MS });
      assert.equal(Number(new TextDecoder().decode(data)), to);
    };
    // The same warm-up as the mesh.
    await publish(0, WARM / 4);
    await publish(WARM / 4, WARM);
    const startMs = nowMs();
    await publish(WARM, WARM + MESSAGES);
    return perSecond(MESSAGES, nowMs() - startMs);
  } finally {
    await connection.close();
  }
}

const RATE: Metric = { unit: "1/s", better: "more" };
const SHARE: Metric = { unit: "%", better: "more" };

export const linkTell: Bench = {
  name: "link.tell",
  question:
    "How many messages of 256 bytes a second go from an agent of one node to one of another, at least once?",
  metrics: {
    perSecond: { ...RATE, goal: 100_000 },
    share: SHARE,
    "perSecond.unsigned": RATE,
    "share.unsigned": SHARE,
    "perSecond.jetstream": RATE,
    "share.jetstream": SHARE,
  },
  ours,
  peers: {
    "NATS client": async (measured) => measured("perSecond", await clientPerSecond()),
  },
};

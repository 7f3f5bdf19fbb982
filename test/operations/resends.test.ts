// An operation payload that was corrupted in transit is held and resent.
import { expect, test } from "vitest";
import { conflictPriority, suggestStrategy } from "../../base/coordination/conflicts/conflict.ts";
import { FRAME_DATA } from "../../mailbox/frame.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { Gather } from "../../operations/orchestrator/gather.ts";
import { Resends } from "../../operations/orchestrator/resends.ts";
import type { Case, Finding } from "../../supervisors/conflicts/strategies/conflict-resolver.ts";
import { strategyHold } from "../../supervisors/conflicts/strategies/strategy-hold.ts";
import { operationPlan, type TwoThreads, twoThreads } from "../support/two-threads.ts";

const ALL = Int32Array.from({ length: 8 }, (_, agent) => agent);

interface Sent {
  readonly threads: TwoThreads;
  readonly resends: Resends;
  readonly gather: Gather;
  readonly payload: { text: string };
}

/** An operation whose copy in main's memory has one bit flipped. Its end has been recorded. */
async function damagedOperation(seen: unknown[], ttlMs = 5000): Promise<Sent> {
  const threads = await twoThreads({ receive: (_state, message) => void seen.push(message) });
  const { gathers, clock, main } = threads;
  const resends = new Resends(main.thread, gathers);
  const payload = { text: "as it was sent" };
  const plan = operationPlan(clock.nowMs, payload, ttlMs, { flags: 0 });
  const gather = gathers.scatter(gathers.nextOperation(), plan, gathers.sharesOf(ALL), {
    onEnd: (ended) => resends.ended(ended),
  });
  damage(threads, gather);
  threads.settle();
  expect(gather.counts).toMatchObject({ ready: 0, conflict: 8 });
  expect(seen).toEqual([]);
  return { threads, resends, gather, payload };
}

function damage({ main }: TwoThreads, gather: Gather): void {
  main.view.custody.bytes[(gather.payload + SLOT_FRAME + FRAME_DATA) * 4 + 5] ^= 1;
}

/** Runs the strategy on the conflict at index `place`, in the order that the runtime reported them. */
async function resolve({ threads, resends }: Sent, place: number): Promise<Finding> {
  const { agent, news } = threads.conflicts[place];
  const { detail, operationId = "" } = news;
  const steps: { found: string }[] = [];
  const at = {
    record: {
      via: news.via,
      agent: `agent ${agent}`,
      operationId,
      expected: detail.expected,
      priority: conflictPriority(detail),
      strategy: suggestStrategy(detail),
    },
    ports: {
      resend: (operation: number, index: number, promised: string) =>
        resends.resend(operation, index, promised),
    },
    agent,
    source: -1,
    step: (_position: number, found: string) => steps.push({ found }),
  } as unknown as Case;
  const finding = strategyHold(at);
  await null;
  threads.settle();
  return { ...(await finding), steps };
}

test("an unchanged payload is resent once, under the same id, to all agents that got it damaged", async () => {
  const seen: unknown[] = [];
  const sent = await damagedOperation(seen);
  const findings = [await resolve(sent, 0), await resolve(sent, 5)];
  for (const finding of findings)
    expect(finding).toMatchObject({
      state: "resolved",
      outcome: "the payload was resent with the expected hash: READY",
    });
  expect(findings[0].steps.map(({ found }) => found)).toEqual([
    "the copy in the mesh's memory is withheld from other agents",
    "resent to 8 agents",
    "the hashes match",
    "agent 0: READY",
  ]);
  expect(seen).toEqual(new Array(8).fill({ text: "as it was sent" }));
});

test("a payload that its sender has since changed is not resent, and goes to human review", async () => {
  const seen: unknown[] = [];
  const sent = await damagedOperation(seen);
  sent.payload.text = "something else";
  const finding = await resolve(sent, 0);
  expect(finding.state).toBe("review");
  expect(finding.outcome).toMatch(/modified the payload after/);
  expect(seen).toEqual([]);
});

test("a payload that is corrupted again is not sent a third time", async () => {
  const seen: unknown[] = [];
  const sent = await damagedOperation(seen);
  const { threads, resends, gather } = sent;
  const { agent, news } = threads.conflicts[0];
  const again = resends.resend(gather.operation, agent, String(news.detail.expected));
  const second = threads.gathers.gatherOf(gather.operation + 1) as Gather;
  damage(threads, second);
  threads.settle();
  expect(await again).toEqual({ kind: "sent", state: -1, agents: 8 });
  expect(threads.conflicts).toHaveLength(16);
  const finding = await resolve(sent, 8);
  expect(finding).toMatchObject({ state: "review", outcome: expect.stringMatching(/twice/) });
  expect(seen).toEqual([]);
});

test("an expired or unknown operation goes to human review", async () => {
  const seen: unknown[] = [];
  const sent = await damagedOperation(seen, 200);
  sent.threads.clock.nowMs += 300;
  expect((await resolve(sent, 0)).outcome).toMatch(/too late to be resent/);
  const { resends } = sent;
  expect(await resends.resend(12_345, 0, "00")).toEqual({ kind: "forgotten" });
  expect(seen).toEqual([]);
});

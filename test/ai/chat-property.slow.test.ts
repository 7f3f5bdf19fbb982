// A chat under random requests and crashes. The model gives one part for each tick of the test, so a seed repeats.
import { tool } from "ai";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { z } from "zod";
import { defineChat } from "../../dist/features/ai/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MOVES = ["send", "stop", "regenerate", "approve", "crash", "crashWorker"] as const;

/** Calls `look` and `pay` for a user's message, and then replies with two words. */
function modelOf(tick: () => Promise<void>) {
  let calls = 0;
  const finish = (unified) => ({
    type: "finish",
    finishReason: { unified },
    usage: { inputTokens: {}, outputTokens: {} },
  });
  const call = (toolName) => ({
    type: "tool-call",
    toolCallId: `${toolName}-${++calls}`,
    toolName,
    input: "{}",
  });
  const words = ["All ", "done"].map((delta) => ({ type: "text-delta", id: "1", delta }));
  const text = [
    { type: "text-start", id: "1" },
    ...words,
    { type: "text-end", id: "1" },
    finish("stop"),
  ];
  return {
    specificationVersion: "v4",
    provider: "test",
    modelId: "test",
    supportedUrls: {},
    async doStream({ prompt }) {
      const parts =
        prompt.at(-1).role === "user"
          ? [call("look"), call("pay"), finish("tool-calls")]
          : [...text];
      const pull = async (controller) => {
        await tick();
        controller.enqueue(parts.shift());
        if (parts.length === 0) controller.close();
      };
      return { stream: new ReadableStream({ pull }) };
    },
  };
}

async function play(seed: number, moves: readonly (readonly [(typeof MOVES)[number], number])[]) {
  const waiting: (() => void)[] = [];
  const tick = () => new Promise<void>((resolve) => waiting.push(resolve));
  const model = modelOf(tick);
  const [paid, approved] = [new Set<string>(), new Set<string>()];
  const work =
    (done?: Set<string>) =>
    async (_, { toolCallId }) => {
      done?.add(toolCallId);
      await tick();
      return "done";
    };
  const inputSchema = z.object({});
  const tools = {
    look: tool({ inputSchema, execute: work() }),
    pay: tool({ inputSchema, needsApproval: true, execute: work(paid) }),
  };
  const thread = defineChat({ allow: () => true, respond: () => ({ model, tools }) });
  await using mesh = await testMesh({ kinds: { thread }, seed, log: "silent", realWaitMs: 0 });
  const client = await mesh.connect({ latencyMs: 1 });
  const chat = client.get("thread", "a", { timeoutMs: 600_000 });
  const watch = await client.watch("thread", "a").view();
  const parts = () => watch.value.messages.flatMap((message) => message.parts);
  const errors = new Set();
  watch.subscribe(({ error }) => error && errors.add(error));
  const step = async (ms: number): Promise<void> => {
    for (const resolve of waiting.splice(0)) resolve();
    await mesh.advance(ms);
  };
  const sent: string[] = [];
  let open = 0;
  const request = (call: Promise<unknown>): void => {
    open++;
    call
      .catch(({ code }) => code === "MESH_CHAT_NOT_FOUND" || errors.add(code))
      .finally(() => open--);
  };
  const actions = {
    send: () => request(chat.send({ text: "Go", id: `m${sent.push(`m${sent.length + 1}`)}` })),
    stop: () => request(chat.stop()),
    regenerate: () => request(chat.regenerate()),
    approve() {
      const part = parts().find(({ state }) => state === "approval-requested");
      if (part === undefined) return;
      approved.add(part.toolCallId);
      request(chat.approve({ id: part.approval.id, approved: true }));
    },
    crash: () => mesh.crash(),
    crashWorker: () => mesh.crashWorker("thread:a"),
  };
  const finish = async (): Promise<void> => {
    while (open > 0 || /submitted|streaming/.test(watch.value.status)) await step(200);
  };
  for (const [move, ticks] of moves) {
    await actions[move]();
    for (let i = 0; i < ticks; i++) await step(i < 3 ? 1 : 300);
  }
  for (const move of ["send", "approve"]) {
    await finish();
    actions[move]();
  }
  await finish();

  const { messages } = watch.value;
  expect([...errors]).toEqual([]);
  expect(messages.filter(({ role }) => role === "user").map(({ id }) => id)).toEqual(sent);
  expect(messages.map(({ role }) => role).join()).not.toContain("assistant,assistant");
  expect(messages.at(-1).parts.at(-1).text).toBe("All done");
  expect(parts().filter(({ state }) => /streaming|input-|approval-/.test(state))).toEqual([]);
  expect([...paid].filter((id) => !approved.has(id))).toEqual([]);
  // A payment that has begun is never shown as open or not run.
  expect(parts().filter((part) => paid.has(part.toolCallId) && part.output !== "done")).toEqual([]);
  expect(await mesh.named.runs.list()).toEqual([]);
}

test("each message is stored once, every answer ends, and only approved payments run", async () => {
  const moves = fc.array(fc.tuple(fc.constantFrom(...MOVES, "send", "approve"), fc.nat(9)), {
    minLength: 12,
    maxLength: 20,
  });
  await fc.assert(fc.asyncProperty(fc.nat(), moves, play), { numRuns: 10, endOnFailure: true });
}, 120_000);

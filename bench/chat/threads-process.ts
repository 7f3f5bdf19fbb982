// Sends a message to many chats at once, in a fresh process, and answers with the time until all are answered, ms.
import assert from "node:assert/strict";
import type { ChatView } from "../../features/ai/index.ts";
import { createMesh, type Watch } from "../../index.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";

/** The number of chats, and their endpoint. */
export interface ThreadsQuestion {
  readonly threads: number;
  readonly url: string;
  readonly dataDir: string;
}

const { threads, url, dataDir } = question<ThreadsQuestion>();
const mesh = await createMesh({ kinds: moduleUrl("chat/limited-kinds"), dataDir, log: "silent" });
const keys = Array.from({ length: threads }, (_, i) => `t${i}`);
const watches = await Promise.all(
  keys.map(async (key) => (await mesh.watch("thread", key).view()) as Watch<ChatView>),
);

async function ask(key: string, index: number): Promise<void> {
  const watch = watches[index];
  await mesh.get("thread", key).send({ text: "yes or no?", body: url });
  await new Promise((resolve) =>
    watch.subscribe(
      ({ status, messages }) => (status === "error" || messages.length === 2) && resolve(0),
    ),
  );
  assert.equal(watch.value.status, "ready");
}

const beganMs = performance.now();
await Promise.all(keys.map(ask));
const elapsedMs = performance.now() - beganMs;
await mesh.stop();
answer(elapsedMs);

/** One chat with one watcher on a socket. Its figures cover the server and the client. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import type { ChatView } from "../../ai/index.ts";
import { connectMesh } from "../../client/node.ts";
import { attachMesh, createMesh, type Watch } from "../../index.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";

/** What the parent asks. */
export interface TokenQuestion {
  readonly messages: number;
  readonly tokens: number;
  readonly dataDir: string;
}

const { messages, tokens, dataDir } = question<TokenQuestion>();
const mesh = await createMesh({ kinds: moduleUrl("chat/kinds"), dataDir, log: "silent" });
const server = createServer();
await attachMesh(mesh, server, { authenticate: () => ({ id: "ada" }) });
await once(server.listen(0, "127.0.0.1"), "listening");
const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/mesh`;
const [[socket], client] = await Promise.all([once(server, "connection"), connectMesh({ url })]);

function usedSoFar(): { cpuUs: number; bytes: number } {
  const { user, system } = process.cpuUsage();
  return { cpuUs: user + system, bytes: (socket as Socket).bytesWritten };
}

/** The whole answer counts, with its request and its commit. The watch has every message of the chat. */
async function measure(key: string): Promise<Record<string, number>> {
  await mesh.get("thread", key).fill(messages);
  const watch = (await client.watch("thread", key).view({ limit: 2000 })) as Watch<ChatView>;
  const before = usedSoFar();
  await client.get("thread", key).send({ text: "Go", body: tokens });
  await new Promise((resolve) =>
    watch.subscribe(({ status }) => /ready|error/.test(status) && resolve(0)),
  );
  const after = usedSoFar();
  assert.equal(watch.value.messages.length, messages + 2);
  assert.deepEqual(
    watch.value.messages.at(-1)?.parts.flatMap((part) => (part.type === "text" ? part.text : [])),
    ["word ".repeat(tokens)],
  );
  await watch.close();
  return {
    cpu: (after.cpuUs - before.cpuUs) / tokens,
    bytes: (after.bytes - before.bytes) / tokens,
  };
}

// The same thread again, because another might be on a worker that has not warmed up.
for (let round = 0; round < 3; round++) {
  await measure("a");
  await mesh.get("thread", "a").remove();
}
const figures = await measure("a");
await client.close();
await mesh.stop();
server.close();
answer(figures);

/** One chat with one watcher on a socket. Its figures cover the server and the client. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import type { ChatView } from "../../features/ai/index.ts";
import { connectMesh } from "../../features/client/node.ts";
import { attachMesh, createMesh, type Watch } from "../../index.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";

/** What the parent asks. */
export interface TokenQuestion {
  readonly messages: number;
  /** The rows that a tool returns before the text; undefined for an answer without a tool. */
  readonly rows: number | undefined;
  readonly tokens: number;
  readonly dataDir: string;
}

const { messages, rows, tokens, dataDir } = question<TokenQuestion>();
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

/**
 * The whole answer counts, with its request and its commit. After a tool, only the time from the first token to the last
 * counts, because the result itself has to be stored and sent once. The watch has every message of the chat.
 */
async function measure(key: string): Promise<Record<string, number>> {
  await mesh.get("thread", key).fill(messages);
  const watch = (await client.watch("thread", key).view({ limit: 2000 })) as Watch<ChatView>;
  let before = usedSoFar();
  let [first, last]: (number | undefined)[] = [];
  let during = before;
  const noteTokens = ({ draft }: ChatView): void => {
    const part = draft?.parts.at(-1);
    if (rows === undefined || part?.type !== "text" || part.state !== "streaming") return;
    [last, during] = [part.text.length / "word ".length, usedSoFar()];
    if (first === undefined) [first, before] = [last, during];
  };
  watch.subscribe(noteTokens);
  await client.get("thread", key).send({ text: "Go", body: { tokens, rows } });
  await new Promise((resolve) =>
    watch.subscribe(({ status }) => /ready|error/.test(status) && resolve(0)),
  );
  const counted = (last ?? 0) - (first ?? 0);
  // A starved watcher may see the whole text at once.
  const [after, count] = counted > 0 ? [during, counted] : [usedSoFar(), tokens];
  assert.equal(watch.value.messages.length, messages + 2);
  assert.deepEqual(
    watch.value.messages.at(-1)?.parts.flatMap((part) => (part.type === "text" ? part.text : [])),
    ["word ".repeat(tokens)],
  );
  await watch.close();
  return {
    cpu: (after.cpuUs - before.cpuUs) / count,
    bytes: (after.bytes - before.bytes) / count,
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

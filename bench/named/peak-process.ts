// Changes many agents of a fresh mesh with two workers, from its own process or through a client in another.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { connectMesh } from "../../features/client/node.ts";
import { attachMesh, createMesh } from "../../index.ts";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { answer, askProcess, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import type * as kinds from "./kinds.ts";

/** With `url`, the process is only the client of that mesh. Otherwise it answers with its peak resident bytes. */
export interface PeakQuestion {
  readonly dataDir: string;
  readonly agents: number;
  /** Characters of each state. */
  readonly length: number;
  /** How often each agent is changed. */
  readonly rounds: number;
  readonly hasClient: boolean;
  readonly url?: string;
}

const OUTSTANDING = 256;

const asked = question<PeakQuestion>();
const { dataDir, agents, length, rounds, hasClient, url } = asked;

async function changeAll(write: (key: string, text: string) => Promise<number>): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    const lanes = Array.from({ length: OUTSTANDING }, async (_, lane) => {
      for (let i = lane; i < agents; i += OUTSTANDING)
        assert.equal(await write(String(i), `${round} ${i}`.padEnd(length)), length);
    });
    await Promise.all(lanes);
  }
}

async function callAsClient(url: string): Promise<null> {
  const client = await connectMesh<typeof kinds>({ url });
  await changeAll((key, text) => client.get("note", key).write(text));
  await client.close();
  return null;
}

async function serve(): Promise<number> {
  const options = { kinds: moduleUrl("named/kinds"), dataDir, workers: 2, log: "silent" } as const;
  await using mesh = await createMesh<typeof kinds>(options);
  if (hasClient) {
    const server = createServer();
    await once(server.listen(0, "127.0.0.1"), "listening");
    await attachMesh(mesh, server, { allow: () => true });
    const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/mesh`;
    await askProcess("named/peak-process", { ...asked, url }).finally(() => server.close());
  } else await changeAll((key, text) => mesh.get("note", key).write(text));
  return peakRssBytes();
}

answer(await (url === undefined ? serve() : callAsClient(url)));

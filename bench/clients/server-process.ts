// The server of the client benches. It starts the clients in another process, and answers with its figures.
import { fork } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { fileURLToPath } from "node:url";
import { loaderFlags } from "../../base/platform/package-files.ts";
import { attachMesh, createMesh } from "../../index.ts";
import { question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import { shareUnderRule } from "./calls.ts";

export interface ClientsQuestion {
  readonly work: "event" | "calls";
  readonly kind: "room" | "open" | "guarded" | "cards";
  /** Connections, or calls. */
  readonly size: number;
  readonly dataDir: string;
}

const [WARM_ROUNDS, ROUNDS] = [4, 11];

const asked = question<ClientsQuestion>();
const { work, kind, size, dataDir } = asked;
const http = createServer();
const sockets: Socket[] = [];

async function measure(): Promise<Record<string, number>> {
  const mesh = await createMesh({ kinds: moduleUrl("clients/kinds"), dataDir, log: "warn" });
  await attachMesh(mesh, http, {
    authenticate: ({ token }) => ({ id: token, team: "blue" }),
    allow: () => true,
  });
  if (work === "calls") return { share: await shareUnderRule(mesh, size) };
  await once(http.listen(0, "127.0.0.1"), "listening");
  http.on("connection", (socket) => sockets.push(socket));
  const url = `ws://127.0.0.1:${(http.address() as AddressInfo).port}`;
  const program = fileURLToPath(moduleUrl("clients/clients-process"));
  const clients = fork(program, [JSON.stringify({ ...asked, url })], { execArgv: loaderFlags() });
  clients.on("exit", () => process.exit(1));
  await once(clients, "message");
  globalThis.gc?.();
  const room = mesh.get(kind, "lobby");
  const times: number[] = [];
  const sent = (): number => sockets.reduce((sum, { bytesWritten }) => sum + bytesWritten, 0);
  const sentBefore = sent();
  for (let round = 0; round < WARM_ROUNDS + ROUNDS; round++) {
    const startMs = performance.now();
    await Promise.all([
      once(clients, "message"),
      room.say({ round, user: "user-1", text: "x".repeat(60) }),
    ]);
    if (round >= WARM_ROUNDS) times.push(performance.now() - startMs);
  }
  const bytes = (sent() - sentBefore) / size / (WARM_ROUNDS + ROUNDS);
  return { time: times.sort((a, b) => a - b)[ROUNDS >> 1], bytes };
}

// The clients exit with this process.
process.send?.(await measure(), undefined, undefined, () => process.exit(0));

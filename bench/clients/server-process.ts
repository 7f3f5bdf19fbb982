// One server of the client benches. It starts the clients in another process, and answers with its figures.
import { fork } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { attachMesh, createMesh, type MeshWithKinds } from "../../index.ts";
import { loaderFlags } from "../../platform/package-files.ts";
import { WebSocketServer } from "../../platform/websocket.ts";
import { question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import { callRate, shareUnderRule } from "./calls.ts";

export interface ClientsQuestion {
  readonly server: "mesh" | "embedded" | "ws" | "socket.io";
  readonly work: "event" | "calls" | "idle";
  readonly kind: "room" | "open" | "guarded" | "cards";
  /** Connections, or calls. */
  readonly size: number;
  /** Time for a mesh to start its spare thread, which is not the memory of connections. */
  readonly settleMs: number;
  readonly dataDir: string;
}

const [WARM_ROUNDS, ROUNDS] = [4, 11];

const asked = question<ClientsQuestion>();
const { server, work, kind, size, settleMs, dataDir } = asked;
const http = createServer();
const sockets: Socket[] = [];
let mesh: MeshWithKinds | undefined;

/** Returns the function that sends an event to all clients. */
async function serve(): Promise<(line: object) => unknown> {
  if (server === "ws") {
    const { clients } = new WebSocketServer({ server: http });
    return (line) => {
      const bytes = Buffer.from(JSON.stringify(line));
      for (const client of clients) client.send(bytes, { binary: false });
    };
  }
  if (server === "socket.io") {
    const io = new (await import("socket.io")).Server(http);
    return (line) => io.emit("line", line);
  }
  mesh = await createMesh({ kinds: moduleUrl("clients/kinds"), dataDir, log: "warn" });
  await attachMesh(mesh, http, {
    authenticate: ({ token }) => ({ id: token, team: "blue" }),
    allow: () => true,
  });
  const room = mesh.get(kind, "lobby");
  return (line) => room.say(line);
}

async function memory(): Promise<{ heap: number; rss: number }> {
  globalThis.gc?.();
  await delay(settleMs / 10);
  globalThis.gc?.();
  const { heapUsed, external, rss } = process.memoryUsage();
  return { heap: heapUsed + external, rss };
}

async function measure(): Promise<Record<string, number>> {
  const emit = await serve();
  if (server === "embedded" && kind === "guarded")
    return { share: await shareUnderRule(mesh as MeshWithKinds, size) };
  if (server === "embedded") return { perSecond: await callRate(mesh as MeshWithKinds, size) };
  await once(http.listen(0, "127.0.0.1"), "listening");
  if (work === "event") http.on("connection", (socket) => sockets.push(socket));
  if (work === "idle" && mesh) await delay(settleMs);
  const before = await memory();
  const url = `ws://127.0.0.1:${(http.address() as AddressInfo).port}`;
  const program = fileURLToPath(moduleUrl("clients/clients-process"));
  const clients = fork(program, [JSON.stringify({ ...asked, url })], { execArgv: loaderFlags() });
  clients.on("exit", () => process.exit(1));
  const [perSecond] = await once(clients, "message");
  if (work === "calls") return { perSecond };
  const { heap, rss } = await memory();
  const grown = heap - before.heap;
  // The heap is resident, so a smaller growth of the process only shows that it reused free memory.
  if (work === "idle") return { heap: grown / size, rss: Math.max(grown, rss - before.rss) / size };
  const times: number[] = [];
  const sent = (): number => sockets.reduce((sum, { bytesWritten }) => sum + bytesWritten, 0);
  const sentBefore = sent();
  for (let round = 0; round < WARM_ROUNDS + ROUNDS; round++) {
    const startMs = performance.now();
    await Promise.all([
      once(clients, "message"),
      emit({ round, user: "user-1", text: "x".repeat(60) }),
    ]);
    if (round >= WARM_ROUNDS) times.push(performance.now() - startMs);
  }
  const bytes = (sent() - sentBefore) / size / (WARM_ROUNDS + ROUNDS);
  return { time: times.sort((a, b) => a - b)[ROUNDS >> 1], bytes };
}

// The clients exit with this process.
process.send?.(await measure(), undefined, undefined, () => process.exit(0));

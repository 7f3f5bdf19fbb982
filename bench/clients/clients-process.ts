// The clients of a bench. They report when all have connected, and whenever all have got an event or a change.
import assert from "node:assert/strict";
import { once } from "node:events";
import { io } from "socket.io-client";
import { connectMesh } from "../../client/node.ts";
import { WebSocket } from "../../platform/websocket.ts";
import { question } from "../harness/processes.ts";
import { callRate } from "./calls.ts";
import type { ClientsQuestion } from "./server-process.ts";

/** Clients that connect at a time. */
const WAVE = 200;

const { server, work, kind, size, url } = question<ClientsQuestion & { readonly url: string }>();
let received = 0;

function line({ round }: { readonly round: number }): void {
  assert.equal(round, Math.floor(received / size));
  if (++received % size === 0) process.send?.(round);
}

async function connect(number: number): Promise<void> {
  if (server === "ws") {
    const socket = new WebSocket(url, { perMessageDeflate: false });
    await once(
      socket.on("message", (data) => line(JSON.parse(String(data)))),
      "open",
    );
  } else if (server === "socket.io") {
    const socket = io(url, { transports: ["websocket"], forceNew: true }).on("line", line);
    await new Promise<void>((resolve) => socket.once("connect", resolve));
  } else {
    const mesh = await connectMesh({ url, token: `user-${number}` });
    if (kind === "cards")
      (await mesh.watch(kind, "lobby").all()).subscribe((board) => board.round >= 0 && line(board));
    else if (work === "event") await mesh.subscribe(kind, "lobby", { line });
  }
}

process.on("disconnect", () => process.exit());
if (work === "calls")
  process.send?.(await callRate(await connectMesh({ url, token: "user" }), size));
else {
  for (let from = 0; from < size; from += WAVE)
    await Promise.all(
      Array.from({ length: Math.min(WAVE, size - from) }, (_, i) => connect(from + i)),
    );
  process.send?.(size);
}

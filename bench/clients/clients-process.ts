// The clients of a bench. They report when all have connected, and whenever all have got an event or a change.
import assert from "node:assert/strict";
import { connectMesh } from "../../features/client/node.ts";
import { question } from "../harness/processes.ts";
import type { ClientsQuestion } from "./server-process.ts";

/** Clients that connect at a time. */
const WAVE = 200;

const { kind, size, url } = question<ClientsQuestion & { readonly url: string }>();
let received = 0;

function line({ round }: { readonly round: number }): void {
  assert.equal(round, Math.floor(received / size));
  if (++received % size === 0) process.send?.(round);
}

async function connect(number: number): Promise<void> {
  const mesh = await connectMesh({ url, token: `user-${number}` });
  if (kind === "cards")
    (await mesh.watch(kind, "lobby").all()).subscribe((board) => board.round >= 0 && line(board));
  else await mesh.subscribe(kind, "lobby", { line });
}

process.on("disconnect", () => process.exit());
for (let from = 0; from < size; from += WAVE)
  await Promise.all(
    Array.from({ length: Math.min(WAVE, size - from) }, (_, i) => connect(from + i)),
  );
process.send?.(size);

// Checks that acknowledged messages survive when a journaling process under load is killed or its disk loses power. See
// durable-process.mjs.
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { DurableSubject } from "./power-cut.ts";

const AGENTS = 12;
/** Streams from main: one per agent for each priority that is never dropped when a queue is full. */
const STREAMS = Array.from({ length: AGENTS }, (_, target) =>
  [1, 2, 3].map((priority) => ({ name: `main-${target}-${priority}`, target, priority })),
).flat();
/** Latest moment of a kill after the process has begun to send, ms. */
const LATEST_MS = 250;

interface Books {
  readonly next: Record<string, number>;
  readonly twice: number;
  readonly gaps: number;
  readonly sent: Record<string, number>;
}

/** The state that the process recovers at startup. */
interface Found {
  readonly books: readonly Books[];
  readonly lost: number;
  readonly restored: { readonly messages: number; readonly tornBytes: number };
}

/** A message that was acknowledged to the process as durable. */
interface Said {
  readonly name: string;
  readonly id: number;
  readonly status: string;
}

/** The result of repeatedly killing a process that reuses one directory. */
export interface DurableKills {
  readonly kills: number;
  /** Messages acknowledged as durable, and how many of them were missing afterwards. */
  readonly promised: number;
  readonly lost: number;
  /** Messages that were recovered unfinished and then completed. */
  readonly unfinished: number;
  /** Descriptions of duplicated, missing, reordered or spurious messages. */
  readonly faults: readonly string[];
}

function argumentsOf(dataDir: string, seed: number, isQuiet: boolean): string[] {
  const script = fileURLToPath(new URL("../support/durable-process.mjs", import.meta.url));
  return [script, JSON.stringify({ dataDir, seed, agents: AGENTS, streams: STREAMS, isQuiet })];
}

/** Runs the process once and kills it the given time after it starts sending. */
async function live(
  dataDir: string,
  seed: number,
  afterMs: number,
): Promise<{ readonly found: Found; readonly said: readonly Said[] }> {
  const stdio: ["ignore", "pipe", "pipe"] = ["ignore", "pipe", "pipe"];
  const child = spawn(process.execPath, argumentsOf(dataDir, seed, false), { stdio });
  let complaint = "";
  child.stderr.on("data", (text) => {
    complaint += text;
  });
  let found: Found | undefined;
  const said: Said[] = [];
  for await (const line of createInterface({ input: child.stdout })) {
    if (found !== undefined) {
      said.push(JSON.parse(line));
      continue;
    }
    found = JSON.parse(line);
    setTimeout(() => child.kill("SIGKILL"), afterMs);
  }
  if (found === undefined) throw new Error(`the process did not come up: ${complaint}`);
  return { found, said };
}

/** Inconsistencies in the records that one run recovers. */
function faultsOf({ books, lost }: Found): string[] {
  const faults = lost > 0 ? [`${lost} messages lost`] : [];
  for (const [agent, { twice, gaps, sent }] of books.entries()) {
    if (twice > 0 || gaps > 0) faults.push(`agent ${agent}: ${twice} twice, ${gaps} gaps`);
    // Every message that an agent recorded as sent has arrived, and no other.
    for (const [to, count] of Object.entries(sent)) {
      const came = books[Number(to)].next[agent] ?? 0;
      if (came !== count) faults.push(`agent ${agent} sent ${to} ${count}, of which ${came} came`);
    }
  }
  return faults;
}

/** By stream: the number of the last acknowledged message, plus one. */
type Promised = Map<string, number>;

function note(promised: Promised, said: readonly Said[], faults: string[]): void {
  for (const { name, id, status } of said) {
    if (status !== "accepted") faults.push(`${name} ${id} was ${status}`);
    promised.set(name, Math.max(promised.get(name) ?? 0, id + 1));
  }
}

function missingOf(promised: Promised, { books }: Found): number {
  let missing = 0;
  for (const { name, target } of STREAMS)
    missing += Math.max(0, (promised.get(name) ?? 0) - (books[target].next[name] ?? 0));
  return missing;
}

/** Kills the process `kills` times under load, then starts it once more. */
export async function killDurable(
  kills: number,
  seed: number,
  random: () => number,
): Promise<DurableKills> {
  const dataDir = mkdtempSync(join(tmpdir(), "durable-"));
  const promised: Promised = new Map();
  const faults: string[] = [];
  let total = 0;
  let lost = 0;
  let unfinished = 0;
  try {
    for (let run = 0; run <= kills; run++) {
      const { found, said } = await live(
        dataDir,
        seed + run,
        run === kills ? 0 : random() * LATEST_MS,
      );
      lost += missingOf(promised, found);
      unfinished += found.restored.messages;
      faults.push(...faultsOf(found).map((fault) => `run ${run}: ${fault}`));
      total += run === kills ? 0 : said.length;
      note(promised, said, faults);
    }
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
  return { kills, promised: total, lost, unfinished, faults };
}

/** The same process as a subject for power cuts and kills, starting from a fresh directory. */
export const journal: DurableSubject = {
  name: "journal: durable messages and the states of a mesh",
  writer: (folder) => argumentsOf(join(folder, "data"), 1, true),
  missing: async (folder, acked) => {
    const { found } = await live(join(folder, "data"), 2, 0);
    const promised: Promised = new Map();
    const faults = faultsOf(found);
    note(
      promised,
      acked.map((line) => JSON.parse(line)),
      faults,
    );
    if (faults.length > 0) throw new Error(faults.join("; "));
    return missingOf(promised, found);
  },
};

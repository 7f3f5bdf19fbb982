// Makes data directories with known contents, for damage-proof.ts.
import { spawnSync } from "node:child_process";
import { cpSync, lstatSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const KEYS: readonly string[] = Array.from({ length: 120 }, (_, i) => `k${1000 + i}`);
export const GROUPS: readonly string[] = ["red", "green", "blue"];
export const ROW_KEYS = 12;
const STEPS_PER_RUN = 150;
/** Small, so that the bodies of the largest states go to the store. */
const MAX_PAYLOAD_BYTES = 32 * 1024;

/** What an agent of ledger-kinds.mjs should have. */
export interface Ledger {
  readonly state: { count: number; group: string; text: string };
  readonly rows: Map<number, string>;
}

export interface History {
  readonly dataDir: string;
  /** Copies of the directory after its earlier runs. */
  readonly older: readonly string[];
  /** By key: the agents that exist. */
  readonly ledgers: ReadonlyMap<string, Ledger>;
}

export function newLedger(): Ledger {
  return { state: { count: 0, group: "none", text: "" }, rows: new Map() };
}

export function optionsOf(dataDir: string) {
  const kinds = fileURLToPath(new URL("../agents/ledger-kinds.mjs", import.meta.url));
  return {
    kinds,
    dataDir,
    workers: 1,
    maxActive: 256,
    maxPayloadBytes: MAX_PAYLOAD_BYTES,
    control: false,
    log: "silent",
  } as const;
}

export function pick<Item>(random: () => number, items: readonly Item[]): Item {
  return items[Math.floor(random() * items.length)];
}

export function copyDirectory(from: string, to: string): string {
  cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
  return to;
}

/** Runs a mesh three times: until a kill, until a stop, and until whichever `isKilled` says. */
export function makeHistory(root: string, random: () => number, isKilled: boolean): History {
  const dataDir = join(root, "data");
  const ledgers = new Map<string, Ledger>();
  const older: string[] = [];
  for (const [run, endsInKill] of [true, false, isKilled].entries()) {
    if (run > 0) older.push(copyDirectory(dataDir, join(root, `older-${run}`)));
    const steps = Array.from({ length: STEPS_PER_RUN }, () => nextStep(random, ledgers));
    const { status, signal, stderr } = spawnSync(
      process.execPath,
      [fileURLToPath(new URL("damage-process.mjs", import.meta.url))],
      {
        input: JSON.stringify({ options: optionsOf(dataDir), steps, isKilled: endsInKill }),
        timeout: 120_000,
      },
    );
    if (endsInKill ? signal !== "SIGKILL" : status !== 0)
      throw new Error(`the mesh failed: ${stderr}`);
  }
  return { dataDir, older, ledgers };
}

/** Draws a call, and applies it to `ledgers`. */
function nextStep(random: () => number, ledgers: Map<string, Ledger>): unknown[] {
  const key = pick(random, KEYS);
  if (random() < 0.02) return [key, "flush"];
  if (random() < 0.05 && ledgers.delete(key)) return [key, "close"];
  const { state, rows } = ledgers.get(key) ?? newLedger();
  ledgers.set(key, { state, rows });
  state.count++;
  // Every value repeats its agent's name, so the bytes of any page show whose data it has.
  const textOf = (length: number): string => "".padEnd(length, `ledger:${key} ${state.count} `);
  const length = random() < 0.04 ? pick(random, [9000, 20_000, 40_000]) : 40;
  const fields = { group: pick(random, GROUPS), ...(random() < 0.5 && { text: textOf(length) }) };
  Object.assign(state, fields);
  const writes = Array.from({ length: pick(random, [0, 0, 1, 4]) }, () => {
    const row = Math.floor(random() * ROW_KEYS);
    const value = random() < 0.2 ? null : textOf(random() < 0.01 ? 6000 : 60);
    if (value === null) rows.delete(row);
    else rows.set(row, value);
    return [row, value];
  });
  return [key, "change", fields, writes];
}

// Power cuts and kills: a writer reports what is durable, and the surviving data is checked for it. A power cut
// discards the disk's write cache (volatile-disk.ts).
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { mount, unmount, VolatileDisk } from "../support/volatile-disk.ts";

/** The number of cuts made in one writer's output. */
const CUTS_A_WRITER = 5;

/** A component that guarantees that acknowledged writes are on disk. */
export interface DurableSubject {
  readonly name: string;
  /** Arguments for a process that writes under `folder` and prints a line for each durable write. */
  writer(folder: string): readonly string[];
  /** Counts the acknowledged items missing under `folder`. Throws if the data is mixed, torn or fails verification. */
  missing(folder: string, acked: readonly string[]): number | Promise<number>;
}

export interface Cuts {
  readonly cuts: number;
  /** Total writes acknowledged before the cuts. */
  readonly acked: number;
  /** Acknowledged writes that were missing after the cuts. */
  readonly lost: number;
  readonly faults: readonly string[];
}

/** Why power cuts cannot be simulated here; undefined when they can. */
export async function whyNoDisks(): Promise<string | undefined> {
  const folder = mkdtempSync(join(tmpdir(), "mesh-disk-"));
  try {
    await new VolatileDisk(folder).stop();
    return undefined;
  } catch (error) {
    return (error as Error).message;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Starts the writer; `acked` holds the writes that it has acknowledged. */
function startWriter(subject: DurableSubject, folder: string): Writer {
  const run = spawn(process.execPath, subject.writer(folder), {
    stdio: ["ignore", "pipe", "pipe"],
  });
  const writer: Writer = { run, acked: [], erred: "", closed: closedOf(run) };
  let rest = "";
  run.stdout?.on("data", (chunk) => {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() as string;
    writer.acked.push(...lines);
  });
  run.stderr?.on("data", (chunk) => {
    writer.erred += chunk;
  });
  return writer;
}

interface Writer {
  readonly run: ChildProcess;
  readonly closed: Promise<void>;
  readonly acked: string[];
  erred: string;
}

function closedOf(run: ChildProcess): Promise<void> {
  return new Promise((resolve) => run.once("close", () => resolve()));
}

/** Waits for the first acknowledgement, and then for `meanwhile`. */
async function writtenUntil(writer: Writer, meanwhile: () => Promise<unknown>): Promise<void> {
  const endMs = performance.now() + 60_000;
  while (writer.acked.length === 0) {
    if (writer.run.exitCode !== null || performance.now() > endMs)
      throw new Error(`the writer has acknowledged nothing: ${writer.erred.slice(-1_000)}`);
    await sleep(2);
  }
  await meanwhile();
  const { exitCode, signalCode } = writer.run;
  if (exitCode !== null || signalCode !== null)
    throw new Error(
      `the writer ended by itself, with ${exitCode ?? signalCode}: ${writer.erred.slice(-1_000)}`,
    );
}

/** Cuts the power to a writer's disk `cuts` times, at random points after its first acknowledgement. */
export async function cutPower(
  subject: DurableSubject,
  cuts: number,
  random: () => number,
): Promise<Cuts> {
  const sum = { acked: 0, lost: 0 };
  const faults: string[] = [];
  for (let left = cuts; left > 0; left -= CUTS_A_WRITER) {
    const folder = mkdtempSync(join(tmpdir(), "mesh-cut-"));
    try {
      const disk = new VolatileDisk(folder);
      try {
        const { acked, written } = await writtenTo(disk, subject, () => sleep(random() * 300));
        for (let cut = 0; cut < Math.min(left, CUTS_A_WRITER); cut++) {
          const at = momentOf(acked, written, random);
          const image = join(folder, `${cut}.img`);
          disk.cut(at, image, random);
          const promised = linesUntil(acked, at);
          sum.acked += promised.length;
          sum.lost += await missingIn(image, subject, promised, faults);
        }
      } finally {
        await disk.stop();
      }
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }
  return { cuts, ...sum, faults };
}

/**
 * Repeated cuts of one disk: each writer continues from what the last cut left, on a disk that is full for a while and
 * then fails. Anything acknowledged before a cut must survive all later cuts.
 */
export async function cutAgain(
  subject: DurableSubject,
  cuts: number,
  random: () => number,
): Promise<Cuts> {
  const folder = mkdtempSync(join(tmpdir(), "mesh-cut-"));
  const promised: string[] = [];
  const faults: string[] = [];
  let image: string | undefined;
  try {
    for (let cut = 0; cut < cuts; cut++) {
      const home = join(folder, `${cut}`);
      mkdirSync(home);
      const disk = new VolatileDisk(home, image);
      try {
        const { acked, written } = await writtenTo(disk, subject, async () => {
          await sleep(random() * 100);
          const makeRoom = disk.fill();
          await sleep(random() * 100);
          makeRoom();
          await sleep(random() * 300);
          if (random() < 0.5) disk.spoil();
          await sleep(random() * 50);
        });
        const at = momentOf(acked, written, random);
        image = join(folder, `${cut}.img`);
        disk.cut(at, image, random);
        promised.push(...linesUntil(acked, at));
      } finally {
        await disk.stop();
      }
    }
    const lost = image === undefined ? 0 : await missingIn(image, subject, promised, faults);
    return { cuts, acked: promised.length, lost, faults };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** An acknowledgement, and how much had been written to the disk by then. */
interface Acked {
  readonly line: string;
  readonly written: number;
}

/** Picks a point to cut at: right at an acknowledgement, or any other point after the first one. */
function momentOf(acked: readonly Acked[], written: number, random: () => number): number {
  if (random() < 0.5) return acked[Math.floor(random() * acked.length)].written;
  const first = acked[0].written;
  return first + Math.floor(random() * (written - first));
}

function linesUntil(acked: readonly Acked[], written: number): string[] {
  return acked.filter((each) => each.written <= written).map(({ line }) => line);
}

/** Runs a writer from its first acknowledgement until another task finishes. */
async function writtenTo(
  disk: VolatileDisk,
  subject: DurableSubject,
  meanwhile: () => Promise<unknown>,
): Promise<{ readonly acked: readonly Acked[]; readonly written: number }> {
  const writer = startWriter(subject, disk.at);
  const acked: Acked[] = [];
  writer.run.stdout?.on("data", () => {
    for (const line of writer.acked.slice(acked.length))
      acked.push({ line, written: disk.written });
  });
  try {
    await writtenUntil(writer, meanwhile);
    return { acked: [...acked], written: disk.written };
  } finally {
    writer.run.kill("SIGKILL");
    await writer.closed;
  }
}

async function missingIn(
  image: string,
  subject: DurableSubject,
  promised: readonly string[],
  faults: string[],
): Promise<number> {
  const at = `${image}.mounted`;
  mount(image, at);
  try {
    return await missingOf(subject, at, promised, faults);
  } finally {
    unmount(at);
  }
}

async function missingOf(
  subject: DurableSubject,
  folder: string,
  acked: readonly string[],
  faults: string[],
): Promise<number> {
  try {
    return await subject.missing(folder, acked);
  } catch (error) {
    faults.push((error as Error).message);
    return acked.length;
  }
}

/** Kills the writing process with SIGKILL `kills` times, reusing its directory. */
export async function killWriter(
  subject: DurableSubject,
  kills: number,
  random: () => number,
): Promise<Cuts> {
  let acked = 0;
  let lost = 0;
  const faults: string[] = [];
  for (let kill = 0; kill < kills; kill++) {
    const folder = mkdtempSync(join(tmpdir(), "mesh-kill-"));
    try {
      const writer = startWriter(subject, folder);
      await writtenUntil(writer, () => sleep(random() * 100));
      process.kill(writer.run.pid as number, "SIGKILL");
      await writer.closed;
      acked += writer.acked.length;
      lost += await missingOf(subject, folder, writer.acked, faults);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }
  return { cuts: kills, acked, lost, faults };
}

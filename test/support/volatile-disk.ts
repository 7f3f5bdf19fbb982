// A disk whose write cache is lost in a power cut. Synced data survives. Of later writes an arbitrary subset survives,
// in any order and possibly torn at any sector boundary.
//
// Its file system is mounted from a file that another process serves and logs (volatile-disk-server.mjs). A cut is
// built from that log at any point, so one writer's run can be cut at many moments.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  copyFileSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const IMAGE_MIB = 48;
const SECTOR_BYTES = 512;
/** The share of incomplete writes that are torn instead of lost entirely. */
const TORN = 0.1;

function tried(stdio: readonly number[], command: string, ...args: string[]): string | undefined {
  const run = spawnSync(command, args, {
    encoding: "utf8",
    stdio: ["ignore", "ignore", "pipe", ...stdio],
  });
  return run.status === 0 ? undefined : `${command} ${args.join(" ")}: ${run.stderr ?? run.error}`;
}

function done(stdio: readonly number[], command: string, ...args: string[]): void {
  const failed = tried(stdio, command, ...args);
  if (failed !== undefined) throw new Error(failed);
}

/** Mounts an image, or a file served as one, on a new directory. */
export function mount(image: string, at: string): void {
  mkdirSync(at);
  done([], "mount", "-o", "loop", image, at);
}

/** Unmounts a file system, even if a process that failed to read it still has it open. */
export function unmount(at: string): void {
  if (tried([], "umount", at) !== undefined) tried([], "umount", "--lazy", at);
}

/** A mounted file system whose power can be cut. */
export class VolatileDisk {
  /** Where it is mounted. */
  readonly at: string;
  readonly #image: string;
  readonly #served: string;
  readonly #log: string;
  readonly #ended: Promise<unknown>;

  /**
   * Creates the disk under `folder`, which must be removed after {@link stop}. It starts empty, or from an image that a
   * cut left. Throws where mounting is not possible.
   */
  constructor(folder: string, image?: string) {
    this.#image = image ?? join(folder, "empty.img");
    this.#served = join(folder, "served");
    this.#log = join(folder, "log");
    this.at = join(folder, "disk");
    if (image === undefined) {
      writeFileSync(this.#image, "");
      truncateSync(this.#image, IMAGE_MIB * 1024 * 1024);
      done([], "mkfs.ext4", "-q", "-F", this.#image);
    }
    mkdirSync(this.#served);
    writeFileSync(this.#log, "");
    const fuse = openSync("/dev/fuse", "r+");
    const server = fileURLToPath(new URL("./volatile-disk-server.mjs", import.meta.url));
    const run = spawn(process.execPath, [server, this.#image, this.#log], {
      stdio: ["ignore", "ignore", "inherit", fuse],
    });
    this.#ended = once(run, "exit");
    try {
      const options = "fd=3,rootmode=40000,user_id=0,group_id=0";
      done([fuse], "mount", "-i", "-t", "fuse", "-o", options, "volatile", this.#served);
      mount(join(this.#served, "disk"), this.at);
      // Left over from a cut while the disk was full.
      rmSync(this.#ballast, { force: true });
    } catch (error) {
      this.#unmount();
      run.kill();
      throw error;
    } finally {
      closeSync(fuse);
    }
  }

  /** How much has been written so far. A cut at this point keeps everything that has been synced. */
  get written(): number {
    return statSync(this.#log).size;
  }

  /** Makes all further writes and syncs fail. */
  spoil(): void {
    writeFileSync(`${this.#log}.spoilt`, "");
  }

  /** Fills the disk; returns a function that frees the space again. */
  fill(): () => void {
    const { bavail, bsize } = statfsSync(this.at);
    const failed = tried([], "fallocate", "--length", `${bavail * bsize}`, this.#ballast);
    // The writer may have taken some of that space meanwhile. The ballast then has the rest.
    if (failed !== undefined && !failed.includes("No space left")) throw new Error(failed);
    return () => rmSync(this.#ballast);
  }

  get #ballast(): string {
    return join(this.at, "ballast");
  }

  /** Writes the image that a cut at this point leaves to `file`; `draw` gives numbers from 0 to 1. */
  cut(written: number, file: string, draw: () => number): void {
    const log = readFileSync(this.#log);
    const lengthAt = (at: number): number => log.readUInt32LE(at + 4);
    let through = 0;
    for (let at = 0; at < written; at += 8 + lengthAt(at)) if (lengthAt(at) === 0) through = at;
    copyFileSync(this.#image, file);
    const image = openSync(file, "r+");
    // Keep all, none or any share of the unsynced writes.
    const share = Math.min(1, Math.max(0, draw() * 1.5 - 0.25));
    for (let at = 0; at < written; at += 8 + lengthAt(at)) {
      const length = lengthAt(at);
      let kept = length;
      if (at > through && draw() >= share)
        kept = draw() < TORN ? Math.floor((draw() * length) / SECTOR_BYTES) * SECTOR_BYTES : 0;
      if (kept > 0) writeSync(image, log, at + 8, kept, log.readUInt32LE(at));
    }
    closeSync(image);
  }

  /** Stops the disk; resolves when its server has exited. */
  async stop(): Promise<void> {
    this.#unmount();
    await this.#ended;
  }

  #unmount(): void {
    unmount(this.at);
    unmount(this.#served);
  }
}

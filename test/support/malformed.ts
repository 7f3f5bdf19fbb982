// Fuzzes with seeded generators and fast-check. Malformed input must be rejected quickly with a typed error, without
// memory growth.
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { malformedTargets, type Target } from "./malformed-targets.ts";
import { randomOf } from "./mesh.ts";
import { ReachedCode } from "./reached-code.ts";

/** The results for one parser. */
export interface MalformedCount {
  readonly name: string;
  readonly cases: number;
  /** Mutated cases that were still valid. */
  readonly taken: number;
  /** The longest case, ms. A slow case counts as the shortest of three tries. */
  readonly longestMs: number;
  /** The outcome of a case that was neither accepted nor rejected; undefined if there was none. */
  readonly fault: string | undefined;
  /** Memory growth after garbage collection since the first tenth of the cases, bytes; 0 if there were few cases. */
  readonly grownBytes: number;
}

/** A slower case is retried, because on a busy machine the first try may have waited for other processes. */
const LONG_MS = 50;
/** With fewer cases, compiled code dominates memory growth. */
const CASES_THAT_TELL = 2_000;
/** The first twentieth of the cases, up to a limit, are checked for new code coverage. */
const WATCHED = 20;
const MAX_WATCHED = 1_000;
/** One case in twenty comes from the fast-check properties. */
const PROPERTIES = 20;

/** Runs about `count` cases in total, divided among the parsers, deterministically for a seed. */
export async function readMalformed(
  count: number,
  seed: number,
  tell: (line: string) => void = () => {},
): Promise<readonly MalformedCount[]> {
  const { targets, close } = malformedTargets();
  const whole = targets.reduce((sum, { share }) => sum + share, 0);
  try {
    const counts: MalformedCount[] = [];
    for (const [place, target] of targets.entries()) {
      const cases = Math.max(40, Math.ceil((count * target.share) / whole));
      tell(`${target.name}: ${cases} cases`);
      counts.push(await new Reading(target, seed + place).run(cases));
    }
    return counts;
  } finally {
    close();
  }
}

class Reading {
  readonly #target: Target;
  readonly #seed: number;
  #taken = 0;
  #cases = 0;
  #longestMs = 0;
  #fault: string | undefined;

  constructor(target: Target, seed: number) {
    this.#target = target;
    this.#seed = seed;
  }

  async run(cases: number): Promise<MalformedCount> {
    const random = randomOf(this.#seed);
    const pick = (most: number): number => Math.floor(random() * most);
    await this.#scout(Math.min(MAX_WATCHED, Math.ceil(cases / WATCHED)), pick);
    let usedBytes = 0;
    const tells = cases >= CASES_THAT_TELL;
    for (let i = 0; i < cases; i++) {
      if (i === Math.floor(cases / 10) && tells) usedBytes = usedAfterCollection();
      const given = this.#target.make(pick);
      const read = this.#one(given);
      if (read instanceof Promise) await read;
    }
    const properties = Math.ceil(cases / PROPERTIES);
    const property = fc.asyncProperty(this.#target.anything, async (given) => this.#one(given));
    await fc.assert(property, { numRuns: properties, seed: this.#seed, endOnFailure: true });
    const grownBytes = tells ? usedAfterCollection() - usedBytes : 0;
    return {
      name: this.#target.name,
      cases: this.#cases,
      taken: this.#taken,
      longestMs: this.#longestMs,
      fault: this.#fault,
      grownBytes,
    };
  }

  /** Finds cases that reach more code than the seed corpus, and adds them to it. */
  async #scout(cases: number, pick: (most: number) => number): Promise<void> {
    const reached = new ReachedCode();
    await reached.begin();
    try {
      for (let i = 0; i < cases; i++) {
        const given = this.#target.make(pick);
        await this.#one(given);
        if (await reached.hasGrown()) this.#target.keep?.(given as never);
      }
    } finally {
      await reached.end();
    }
  }

  #one(given: unknown): void | Promise<void> {
    this.#cases++;
    const startMs = performance.now();
    const read = this.#read(given);
    if (read instanceof Promise) return read.then(() => this.#timed(startMs, given));
    return this.#timed(startMs, given);
  }

  #read(given: unknown): void | Promise<void> {
    try {
      const taken = this.#target.read(given as never);
      if (taken instanceof Promise)
        return taken.then(this.#count, (error) => this.#refused(error, given));
      this.#count(taken);
    } catch (error) {
      this.#refused(error, given);
    }
  }

  readonly #count = (taken: boolean): void => {
    if (taken) this.#taken++;
  };

  #refused(error: unknown, given: unknown): void {
    if (this.#target.isRefusal(error)) return;
    const what = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#fault ??= `case ${this.#cases}: ${shown(given)}: ${what.slice(0, 600)}`;
  }

  #timed(startMs: number, given: unknown): void | Promise<void> {
    const elapsedMs = performance.now() - startMs;
    if (elapsedMs <= LONG_MS) {
      this.#longestMs = Math.max(this.#longestMs, elapsedMs);
      return;
    }
    return this.#again(given);
  }

  async #again(given: unknown): Promise<void> {
    let shortestMs = Number.POSITIVE_INFINITY;
    for (let tries = 0; tries < 3; tries++) {
      const startMs = performance.now();
      await this.#read(given);
      shortestMs = Math.min(shortestMs, performance.now() - startMs);
    }
    this.#longestMs = Math.max(this.#longestMs, shortestMs);
    if (shortestMs > LONG_MS) this.#fault ??= `${Math.round(shortestMs)} ms for ${shown(given)}`;
  }
}

function shown(given: unknown): string {
  const text =
    given instanceof Uint8Array ? Buffer.from(given).toString("hex") : JSON.stringify(given);
  return String(text).slice(0, 600);
}

let collect: (() => void) | undefined;

function usedAfterCollection(): number {
  if (collect === undefined) {
    setFlagsFromString("--expose-gc");
    collect = runInNewContext("gc") as () => void;
  }
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

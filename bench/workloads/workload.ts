/** The classic actor workloads, as sizes. The mesh implements all of them, and a peer those that it is compared on. */
export type Workload =
  /** A token passes `hops` times round a ring of actors, spread over `threads` threads. */
  | {
      readonly kind: "ring";
      readonly actors: number;
      readonly threads: number;
      readonly hops: number;
    }
  /** A producer sends numbers to a counter on another thread. */
  | { readonly kind: "counter"; readonly messages: number }
  /** Each lead polls its 30 members, round after round. */
  | { readonly kind: "heartbeats"; readonly leads: number; readonly rounds: number }
  /** The caller keeps one request open to each actor. */
  | { readonly kind: "asks"; readonly actors: number; readonly each: number }
  /** The caller sleeps `pauseMs` before each request to one actor. Each of the `asks` requests is a run. */
  | { readonly kind: "paced"; readonly pauseMs: number; readonly asks: number }
  /** The caller delegates a task to any of the actors, and awaits it before the next. */
  | { readonly kind: "delegations"; readonly actors: number; readonly tasks: number }
  /** One message reaches sectors × 10 × 30 actors, and all acknowledge it. */
  | { readonly kind: "cascade"; readonly sectors: number; readonly rounds: number };

/** The workloads of named agents, as sizes. */
export type NamedWorkload =
  /** The caller keeps one call open to each agent. */
  | { readonly kind: "calls"; readonly agents: number; readonly each: number }
  /** `mesh.all` calls every agent, and all answer. */
  | { readonly kind: "all"; readonly agents: number; readonly rounds: number };

/** Members per lead in `heartbeats`, and agents per cluster in `cascade`. */
export const GROUP = 30;

/** How often a workload runs in one process. V8 compiles during the first half, so only the later half counts. */
export function runsOf(workload: Workload | NamedWorkload): number {
  return workload.kind === "paced" ? workload.asks : 8;
}

/** A workload whose actors are running. */
export interface Prepared {
  /** Runs it once and returns the time it took, in ms. Throws if the result is wrong. */
  run(): Promise<number>;
  stop(): Promise<void>;
}

/** The next value of a 32-bit xorshift generator: cheap, and the same in every runtime. */
export function xorshift(seed: number): number {
  const a = seed ^ (seed << 13);
  const b = a ^ (a >>> 17);
  return b ^ (b << 5);
}

/** 0 + 1 + … + (count − 1). */
export function sumBelow(count: number): number {
  return (count * (count - 1)) / 2;
}

import type { ConflictCounts } from "../../base/api/services/conflict-api.ts";
import { EMPTY_CHAIN } from "../../base/coordination/conflicts/log-chain.ts";
import {
  ACTIVE,
  DEGRADED,
  NOT_STARTED,
  OFFLINE,
  STARTING,
} from "../../base/coordination/registry/agent-state.ts";
import { readCounts } from "../../mailbox/cycle-counters.ts";
import { controlDoublesOf } from "../../mailbox/lanes.ts";
import { COUNT_COUNT, Count } from "../../mailbox/layout.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import type { Disk } from "./disk.ts";
import type { Oracle } from "./oracle.ts";

/** An agent down for longer has been forgotten, ms. A restart waits at most 10 s, and a worker may die again. */
const HEALING_MS = 25_000;

/** Checks the invariants against a mesh's committed shared memory, and reports violations. */
export class Invariants {
  readonly #main: Dispatcher;
  readonly #oracle: Oracle;
  /** Committed counts by thread, as of the last check. */
  readonly #counts: readonly Float64Array[];
  readonly #controls: readonly Float64Array[];
  readonly #now = new Float64Array(COUNT_COUNT);
  /** By agent: the time at which it went down, ms; 0 while it is up. */
  readonly #downSinceMs: Float64Array;
  #logHead = EMPTY_CHAIN;

  constructor(main: Dispatcher, oracle: Oracle) {
    const { plan, view } = main;
    this.#main = main;
    this.#oracle = oracle;
    this.#counts = Array.from({ length: plan.threads }, () => new Float64Array(COUNT_COUNT));
    this.#controls = Array.from({ length: plan.threads }, (_, thread) =>
      controlDoublesOf(plan.memory.control, thread),
    );
    this.#downSinceMs = new Float64Array(view.topology.agents);
  }

  /** Checks that each thread accounts for every accepted message, and that no count decreases. */
  checkCounts(): void {
    // With a journal, SENT includes an answer only while it waits for the disk.
    const hasJournal = this.#main.plan.journal !== undefined;
    const mayFall = (count: number): boolean =>
      count === Count.IN_FLIGHT || (hasJournal && count === Count.SENT);
    for (let thread = 0; thread < this.#controls.length; thread++) {
      const now = this.#now;
      readCounts(this.#controls[thread], now);
      const accounted =
        now[Count.HANDLED] + now[Count.EXPIRED] + now[Count.DEAD_LETTERED] + now[Count.IN_FLIGHT];
      if (now[Count.ACCEPTED] !== accounted)
        this.#oracle.accuse(
          "conservation",
          `thread ${thread} has accepted ${now[Count.ACCEPTED]} and accounts for ${accounted}`,
        );
      if (now[Count.CORRUPT] > 0)
        this.#oracle.accuse("lost", `thread ${thread} has refused ${now[Count.CORRUPT]} frames`);
      const before = this.#counts[thread];
      for (let i = 0; i < COUNT_COUNT; i++) {
        if (now[i] < before[i] && !mayFall(i))
          this.#oracle.accuse(
            "monotone",
            `count ${i} of thread ${thread}: ${before[i]}, then ${now[i]}`,
          );
        before[i] = now[i];
      }
    }
  }

  /** Checks that every agent is running, has ended, or is restarting in time. */
  checkSupervisionTree(nowMs: number): void {
    const { registry, topology } = this.#main.view;
    for (let agent = 0; agent < topology.agents; agent++) {
      const state = registry.state[agent];
      if (state === ACTIVE || state === DEGRADED) {
        this.#downSinceMs[agent] = 0;
        continue;
      }
      if (state !== OFFLINE && state !== STARTING && state !== NOT_STARTED) continue;
      const sinceMs = this.#downSinceMs[agent];
      if (sinceMs === 0) this.#downSinceMs[agent] = nowMs;
      else if (nowMs - sinceMs > HEALING_MS)
        this.#oracle.accuse(
          "healing",
          `agent ${agent} has been down for ${HEALING_MS} ms (state ${state})`,
        );
    }
  }

  /** Checks that the conflict log only grows: its previous last entry is still there and unchanged. */
  checkConflictLog({ file }: Disk): void {
    if (!file.hasGrownFrom(this.#logHead))
      this.#oracle.accuse("monotone", `the log no longer has its entry ${this.#logHead.count}`);
    this.#logHead = file.head();
  }

  /** Checks that nothing is in flight at the end of a run. */
  checkNothingInFlight(): void {
    const inFlight = this.#total(Count.IN_FLIGHT);
    const sent = this.#total(Count.SENT);
    const accepted = this.#total(Count.ACCEPTED);
    if (inFlight !== 0)
      this.#oracle.accuse("lost", `${inFlight} messages are in flight and are not being handled`);
    if (sent !== accepted)
      this.#oracle.accuse("lost", `${sent} messages were sent and ${accepted} accepted`);
  }

  /** A number that changes whenever a message is sent, accepted or handled; as of the last check. */
  get moved(): number {
    return this.#total(Count.SENT) + this.#total(Count.ACCEPTED) + this.#total(Count.HANDLED);
  }

  /** Messages in custody or in transit. */
  get inFlight(): number {
    return this.#total(Count.IN_FLIGHT) + this.#total(Count.SENT) - this.#total(Count.ACCEPTED);
  }

  #total(count: number): number {
    return this.#counts.reduce((sum, counts) => sum + counts[count], 0);
  }
}

/** Maximum conflicts listed: as many as are kept in memory. */
const MAX_CONFLICTS = 50_000;

/** Checks a settled mesh: every reported conflict is on disk exactly once, and the log's hash chain is intact. */
export function checkConflicts(counts: ConflictCounts, { file }: Disk, oracle: Oracle): void {
  const { ok, fault } = file.verify();
  if (!ok) oracle.accuse("recorded", `the chain of the log is broken: ${fault}`);
  if (counts.waiting > 0) oracle.accuse("recorded", `${counts.waiting} entries are never written`);
  const entries = file.count("conflict");
  if (entries > MAX_CONFLICTS) return;
  const conflicts = file.list({ limit: MAX_CONFLICTS });
  if (conflicts.length !== entries)
    oracle.accuse("recorded", `${conflicts.length} conflicts have ${entries} entries`);
  let there = 0;
  for (const { record } of conflicts) there += 1 + (record.alsoUnnamed ?? 0);
  if (there + counts.lost !== counts.told)
    oracle.accuse("recorded", `${there} conflicts are on disk, of ${counts.told} reported`);
}

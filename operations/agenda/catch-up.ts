import type { ThreadContext } from "../../actors/thread/context.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { logFailure } from "../../base/platform/log-failure.ts";
import { Deferred } from "../../base/platform/promises.ts";
import type { Forecasts } from "../orchestrator/forecasts.ts";
import type { OpenOperations } from "../orchestrator/open-operations.ts";
import { OperationEntry } from "../orchestrator/operation-entry.ts";
import type { ReachedAgents } from "../orchestrator/reached-agents.ts";
import type { Selector } from "../orchestrator/selection.ts";
import { endedReason } from "../orchestrator/skips.ts";
import { type AgendaRecord, askedOf, keyOf, windowEndOf } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";
import { MissingSet } from "./missing-set.ts";
import type { RecordSender } from "./record-sender.ts";

/** An agent gets no missed operation if a later one is to act within this time, plus twice the agent's lead, ms. */
const CLOSE_MS = 100;
/** The first and the longest pause after a pass whose agents were all skipped again, ms. */
const MIN_PAUSE_MS = 1_000;
const MAX_PAUSE_MS = 30_000;

/** The interval at which missing named agents are loaded, because only an active one can catch up, ms. */
const LOAD_AGAIN_MS = 10_000;

const TOO_MANY =
  "too many devices have missed an operation to store their names, so a restart would end their catching up; raise maxPayloadBytes";

/** Dependencies of {@link CatchUp}. */
export interface CatchUpPorts {
  readonly thread: ThreadContext;
  readonly selector: Selector;
  readonly forecasts: Forecasts;
  readonly reached: ReachedAgents;
  readonly open: OpenOperations;
  readonly store: AgendaStore;
  readonly sender: RecordSender;
  /** Called when an occurrence's window has ended, and all its agents are still missing. */
  onNoAct(record: AgendaRecord): void;
  /** Has {@link CatchUp.review} and {@link CatchUp.sendDue} called. */
  wake(): void;
}

/** An operation that some of its agents have missed. */
interface Missed {
  record: AgendaRecord;
  readonly agents: MissingSet;
  selected: number;
  acted: number;
  /** Whether an earlier process has stored it. */
  readonly isAdopted: boolean;
  /** Whether agents may catch up although another entry of the operation is open. */
  isEarly?: true;
  /** The entry of its passes, once they may begin. */
  listed?: { readonly entry: OperationEntry; readonly end: (error?: Error) => void } | undefined;
  passes: number;
  pauseMs: number;
  /** No pass begins before this date, ms since the epoch. */
  nextMs: number;
  /** When its missing named agents are loaded next, ms of the mesh clock. */
  loadMs?: number;
}

/** Sends an operation with `catchUp` to the agents that it has skipped, when they are available and its window is still open. */
export class CatchUp {
  readonly #ports: CatchUpPorts;
  /** By the key of their records. */
  readonly #missed = new Map<string, Missed>();
  #isListing = false;

  constructor(ports: CatchUpPorts) {
    this.#ports = ports;
  }

  get #ordered(): Missed[] {
    return [...this.#missed.values()].sort(
      (a, b) => a.record.request.dateMs - b.record.request.dateMs,
    );
  }

  /** Continues with a stored record. */
  adopt(record: AgendaRecord): void {
    const { missing } = record;
    if (missing === undefined) return;
    const agents = MissingSet.from(missing);
    // Several nodes can restart with another `maxActive`, which gives the fixed agents other rows.
    if (
      missing.rows.length !== Math.ceil(this.#ports.thread.view.topology.agents / 8) &&
      agents.rows.size > 0
    ) {
      const fields = { operation: record.request.id, missing: agents.rows.size };
      this.#ports.thread.ports.log.error(
        fields,
        "the topology has changed, so agents do not catch up",
      );
      agents.rows.clear();
    }
    const missed = this.#track(record, agents, missing, true);
    // With counts, its first pass has ended, and what is open is a later one.
    if (missing.selected > 0) missed.isEarly = true;
    // The process may have ended between a removal and `forget`.
    const { view } = this.#ports.thread;
    this.#forgetIn(
      missed,
      [...agents.rows].filter((row) => isVacantPlace(view, row)),
    );
  }

  /** Ends the catching up of the agents that have left these rows; true if any was missing. */
  forget(rows: Iterable<number>): boolean {
    let wasMissing = false;
    for (const missed of this.#missed.values())
      wasMissing = this.#forgetIn(missed, rows) || wasMissing;
    if (wasMissing) this.#ports.wake();
    return wasMissing;
  }

  #forgetIn(missed: Missed, rows: Iterable<number>): boolean {
    const before = missed.agents.size;
    for (const row of rows) missed.agents.rows.delete(row);
    if (missed.agents.size === before) return false;
    this.#store(missed);
    return true;
  }

  #track(
    record: AgendaRecord,
    agents: MissingSet,
    { selected, acted }: Pick<Missed, "selected" | "acted">,
    isAdopted: boolean,
  ): Missed {
    const pace = { passes: 0, pauseMs: 0, nextMs: record.request.dateMs };
    const missed = { record, agents, selected, acted, isAdopted, ...pace };
    this.#missed.set(keyOf(record), missed);
    return missed;
  }

  /** Continues with a record whose window has changed. */
  replace(record: AgendaRecord): void {
    const missed = this.#missed.get(keyOf(record));
    if (missed !== undefined) missed.record = record;
  }

  /** Stores that an attempt has been sent to `sent`, and that `skipped` did not get it. */
  note(record: AgendaRecord, sent: Iterable<number>, skipped: Iterable<number>): void {
    const { selector } = this.#ports;
    const missed =
      this.#missed.get(keyOf(record)) ??
      this.#track(record, new MissingSet(), { selected: 0, acted: 0 }, false);
    const { agents } = missed;
    let isChanged = false;
    if (agents.size > 0)
      for (const row of sent) isChanged = agents.delete(row, selector.nameAt(row)) || isChanged;
    for (const row of skipped) {
      const name = selector.nameAt(row);
      if (name === undefined && isNamedRow(this.#ports.thread.view.topology, row)) continue;
      if (isVacantPlace(this.#ports.thread.view, row)) continue;
      agents.add(row, name);
      isChanged = true;
    }
    if (isChanged) this.#store(missed);
  }

  /** Adds the counts of an operation's first pass, or of a later pass that an earlier process had sent. */
  noteCounts(record: AgendaRecord, counts: Pick<Missed, "selected" | "acted">): void {
    const missed = this.#missed.get(keyOf(record));
    if (missed === undefined) return;
    missed.selected ||= counts.selected;
    missed.acted += counts.acted;
    const entry = missed.listed?.entry;
    if (entry !== undefined)
      entry.known = {
        ...entry.known,
        selected: missed.selected,
        acted: entry.known.acted + counts.acted,
      };
    if (missed.agents.size > 0) this.#store(missed);
  }

  /** Lets agents catch up although the first pass is open, and returns them. */
  beginEarly(record: AgendaRecord): MissingSet | undefined {
    const missed = this.#missed.get(keyOf(record));
    if (missed !== undefined && missed.isEarly === undefined) {
      missed.isEarly = true;
      this.#ports.wake();
    }
    return missed?.agents;
  }

  #store({ record, agents, selected, acted, passes }: Missed): void {
    const { store, thread } = this.#ports;
    const current = store.recordOf(record.request);
    if (current?.phase !== "begun" || (agents.size === 0 && current.missing === undefined)) return;
    const withAgents = (set: MissingSet): AgendaRecord => ({
      ...current,
      missing:
        // An open pass may be resumed, and then needs the counts.
        set.size === 0 && passes === 0
          ? undefined
          : { ...set.encode(thread.view.topology.agents), selected, acted },
    });
    const whole = withAgents(agents);
    if (store.put(whole) || store.put({ ...whole, notedSkips: undefined })) return;
    thread.ports.log.error({ operation: record.request.id, missing: agents.size }, TOO_MANY);
    store.put(withAgents(new MissingSet()));
  }

  /** A test for the agents that have yet to catch up on an operation before `record`; undefined if there are none. */
  behindOf(record: AgendaRecord): ((row: number) => boolean) | undefined {
    const { selector } = this.#ports;
    const earlier = this.#ordered.filter(
      (each) =>
        each.agents.size > 0 &&
        each.record.request.dateMs < record.request.dateMs &&
        windowEndOf(each.record) > record.request.dateMs,
    );
    if (earlier.length === 0) return undefined;
    return (row) => earlier.some(({ agents }) => agents.has(row, selector.nameAt(row)));
  }

  /**
   * Lists the operations whose first pass has ended, and ends those that no agent misses any more or whose window is over.
   * Returns when the next window ends, ms since the epoch.
   */
  review(isOpen: (record: AgendaRecord) => boolean): number {
    const nowMs = wallNowMs(this.#ports.thread.ports.clock);
    let nextMs = Number.POSITIVE_INFINITY;
    for (const missed of this.#missed.values()) {
      const { record, agents, listed, passes } = missed;
      if (passes > 0 || (listed === undefined && !missed.isEarly && isOpen(record))) continue;
      const isDone = agents.size === 0 && !this.#hasResumedPass(record);
      if (isDone || windowEndOf(record) <= nowMs) this.#expire(missed);
      else {
        missed.listed ??= this.#list(missed);
        nextMs = Math.min(
          nextMs,
          windowEndOf(record),
          ...(missed.nextMs > nowMs ? [missed.nextMs] : []),
        );
      }
    }
    return nextMs;
  }

  #hasResumedPass({ request }: AgendaRecord): boolean {
    const entries = this.#ports.open.entriesOf(request.id);
    return entries.some(({ isJoinable, phase }) => !isJoinable && phase !== "catching-up");
  }

  #expire(missed: Missed): void {
    const { record, agents } = missed;
    if (agents.size > 0) {
      const fields = { operation: record.request.id, missing: agents.size };
      this.#ports.thread.ports.log.warn(
        fields,
        "an operation's window has ended before all its agents have caught up",
      );
    }
    if (record.schedule !== undefined && agents.size > 0 && agents.size >= missed.selected)
      this.#ports.onNoAct(record);
    this.#store({ ...missed, agents: new MissingSet() });
    this.drop(record);
  }

  #list(missed: Missed): Missed["listed"] {
    const { record, agents, selected, acted } = missed;
    const { open, store } = this.#ports;
    const entry = new OperationEntry(record.request.id, askedOf(record), "catching-up");
    Object.assign(entry, {
      isRecorded: true,
      isJoinable: false,
      isStored: store.isStored(record),
      isResumed: missed.isAdopted,
    });
    entry.known = { arrivalMs: 0, selected, acted };
    entry.missing = agents;
    const ended = new Deferred<never>();
    const { signal } = entry.controller;
    signal.addEventListener("abort", () => ended.reject(signal.reason), { once: true });
    // It has no caller, and so no result.
    open.run(entry, undefined, () => ended.promise).catch(() => {});
    return { entry, end: (error) => ended.reject(error) };
  }

  /** Stops catching up on an operation. Its record stays as it is. */
  drop(record: AgendaRecord, error?: Error): void {
    this.#missed.get(keyOf(record))?.listed?.end(error);
    this.#missed.delete(keyOf(record));
  }

  /** Stops catching up on all operations. */
  abandon(error: Error): void {
    for (const { record } of this.#missed.values()) this.drop(record, error);
  }

  /** Sends to the agents that are back, in the order of T. Call it before any later operation begins. */
  sendDue(isLocal = true): void {
    if (this.#missed.size === 0) return;
    const nowMs = wallNowMs(this.#ports.thread.ports.clock);
    const behind = new Set<number>();
    for (const missed of this.#ordered) {
      const { record, listed, nextMs } = missed;
      if (windowEndOf(record) <= nowMs) continue;
      const rows = this.#dropOvertaken(missed, this.#rowsOf(missed, isLocal));
      const entry = nextMs <= nowMs ? listed?.entry : undefined;
      const isBack =
        entry?.controller.signal.aborted === false ? this.#isBackFor(record) : undefined;
      const back: number[] = [];
      for (const row of rows)
        if (!behind.has(row) && isBack?.(row)) back.push(row);
        else behind.add(row);
      if (entry !== undefined && back.length > 0) void entry.track(this.#pass(missed, entry, back));
    }
  }

  /** Like {@link sendDue}, after asking the other nodes for their named agents. `isHeld` is checked when they have answered. */
  async sendDueOnAllNodes(isHeld: () => boolean): Promise<void> {
    const kinds = this.#ordered.flatMap(({ agents }) => selectionsOf(agents));
    if (this.#isListing || kinds.length === 0) return;
    this.#isListing = true;
    try {
      await this.#ports.selector.refresh(kinds);
      if (!isHeld()) this.sendDue(false);
    } finally {
      this.#isListing = false;
    }
  }

  /** Loads the named agents that have missed an occurrence, and sends to those that are back. Call it about once a second. */
  async loadMissing(isHeld: () => boolean): Promise<void> {
    const { thread, selector, sender } = this.#ports;
    const { clock } = thread.ports;
    for (const missed of this.#ordered) {
      const { record, agents, listed, loadMs = 0 } = missed;
      if (!record.loads || !listed || agents.names.size === 0 || loadMs > clock.nowMs()) continue;
      missed.loadMs = Number.POSITIVE_INFINITY;
      try {
        const names = selector.storedIn([...agents.names]);
        await sender.named?.whileLoaded(names, listed.entry.controller.signal, () =>
          this.sendDueOnAllNodes(isHeld),
        );
      } finally {
        missed.loadMs = clock.nowMs() + LOAD_AGAIN_MS;
      }
    }
  }

  /** The present rows of the missing agents. A named agent that is not active has none. */
  #rowsOf({ agents }: Missed, isLocal: boolean): number[] {
    const { selector } = this.#ports;
    const named = selectionsOf(agents).flatMap((kind) => [...selector.activeOfKind(kind, isLocal)]);
    return [...agents.rows, ...named.filter((row) => agents.names.has(selector.nameAt(row) ?? ""))];
  }

  /** An agent that a later operation has reached must not get an earlier one after it. */
  dropOvertaken(): void {
    for (const missed of this.#missed.values())
      this.#dropOvertaken(missed, this.#rowsOf(missed, true));
  }

  /** Returns the other rows. */
  #dropOvertaken(missed: Missed, rows: readonly number[]): number[] {
    const { reached, selector, thread } = this.#ports;
    const { id, dateMs } = missed.record.request;
    const overtaken = rows.filter((row) => reached.isAfter(row, dateMs));
    if (overtaken.length === 0) return [...rows];
    for (const row of overtaken) missed.agents.delete(row, selector.nameAt(row));
    this.#store(missed);
    const text = "agents do not catch up on an operation, because a later one has reached them";
    thread.ports.log.info({ operation: id, agents: overtaken.length }, text);
    return rows.filter((row) => !reached.isAfter(row, dateMs));
  }

  #isBackFor({ request, options, operation }: AgendaRecord): (row: number) => boolean {
    const { thread, selector, forecasts, reached } = this.#ports;
    const bits = selector.bitsFor(options.select, operation.requiresCapabilities ?? []);
    const nowMs = thread.ports.clock.nowMs();
    const nextActMs = reached.nextActsAfter(request.dateMs);
    return (row) =>
      endedReason(thread.view, row) === undefined &&
      selector.isRoutable(row, bits) &&
      nextActMs(row) > nowMs + CLOSE_MS + 2 * forecasts.leadMs(row, 0.99, 1, nowMs);
  }

  async #pass(missed: Missed, entry: OperationEntry, rows: readonly number[]): Promise<void> {
    const { sender, thread, selector } = this.#ports;
    const { record, agents } = missed;
    const { clock, log } = thread.ports;
    const names = rows.map((row) => selector.nameAt(row));
    const sentBefore = entry.gathers.length;
    // At once, so that no second pass takes them while this one waits for the journal.
    for (const [i, row] of rows.entries()) agents.delete(row, names[i]);
    missed.passes++;
    let addressed = 0;
    try {
      ({ addressed } = await sender.sendAgain(entry, record, Int32Array.from(rows).sort()));
    } catch (error) {
      if (entry.controller.signal.aborted || this.#missed.get(keyOf(record)) !== missed) return;
      logFailure(log, "warn", "could not send an operation to agents that have missed it", {
        operation: entry.id,
      })(error);
      if (entry.gathers.length === sentBefore)
        for (const [i, row] of rows.entries())
          if (!isVacantPlace(thread.view, row)) agents.add(row, names[i]);
    } finally {
      missed.passes--;
      this.#ports.wake();
    }
    if (missed.passes === 0) missed.acted = entry.foldAttempts();
    missed.pauseMs =
      addressed > 0 ? 0 : Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, 2 * missed.pauseMs));
    missed.nextMs = wallNowMs(clock) + missed.pauseMs;
    if (this.#missed.get(keyOf(record)) === missed) this.#store(missed);
  }

  /** Stores the agents that are still missing. Call it when a pass is sent, so that no crash separates the two. */
  onPassSent(record: AgendaRecord): void {
    const missed = this.#missed.get(keyOf(record));
    if (missed !== undefined) this.#store(missed);
  }
}

function selectionsOf({ names }: MissingSet): string[] {
  return [...new Set(Array.from(names, (name) => `${kindOfName(name)}:*`))];
}

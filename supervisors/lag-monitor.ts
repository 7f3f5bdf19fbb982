import { addressIn } from "../actors/thread/addresses.ts";
import type { ThreadView } from "../actors/thread/memory.ts";
import type { BacklogStatus } from "../base/api/services/backlog-api.ts";
import { rowsInUse } from "../base/coordination/registry/registry.ts";

/** A mailbox is compared with itself after this long, ms. */
const WINDOW_MS = 10_000;
/** Shorter mailboxes are not watched. */
const MIN_MESSAGES = 10;
/** The work from which an agent lags, ms: if its mailbox does not shrink, and in any case. */
const [GROWING_MS, ALWAYS_MS] = [10_000, 300_000];
/** A mailbox at its limit varies a little, so it shrinks only below this share of its earlier length. */
const SHRUNK = 0.98;
/** A turn is long from this age, which is the default timeout of an ask, ms. */
const LONG_TURN_MS = 5_000;
/** Agents that the status names. */
const NAMED_AGENTS = 10;

/** A mailbox at the start of a window, and the verdict of the window before. */
interface Sample {
  readonly atMs: number;
  readonly depth: number;
  readonly handled: number;
  /** The time for each message, ms; undefined unless the agent lags. */
  readonly turnMs?: number;
}

/** Finds agents that fall behind, and turns that have waited long. It reads shared memory from main. */
export class LagMonitor {
  readonly #view: ThreadView;
  #samples = new Map<number, Sample>();
  #longTurns: number[] = [];

  constructor(view: ThreadView) {
    this.#view = view;
  }

  /** Call about once a second. While something `isFrozen`, a growing mailbox is intended. */
  tick(nowMs: number, isFrozen: boolean): void {
    const { registry, placement } = this.#view;
    const samples = new Map<number, Sample>();
    this.#longTurns = [];
    for (let row = 0, end = rowsInUse(registry); row < end; row++) {
      if (placement[row] === 0) continue;
      if (this.#turnAgeMs(row, nowMs) >= LONG_TURN_MS) this.#longTurns.push(row);
      if (!isFrozen && registry.queueDepth[row] >= MIN_MESSAGES)
        samples.set(row, this.#sample(row, nowMs));
    }
    this.#samples = samples;
  }

  /** What `MeshStatus` shows of it. */
  status(nowMs: number): BacklogStatus {
    const view = this.#view;
    const lagging = [...this.#samples].flatMap(([row, { turnMs }]) => {
      const messages = view.registry.queueDepth[row];
      return turnMs === undefined ? [] : { row, messages, waitMs: messages * turnMs };
    });
    const turns = this.#longTurns
      .map((row) => ({ row, sinceMs: this.#turnAgeMs(row, nowMs) }))
      .filter(({ sinceMs }) => sinceMs >= LONG_TURN_MS);
    const listed = <Found extends { row: number }>(all: Found[]) => ({
      count: all.length,
      agents: all
        .slice(0, NAMED_AGENTS)
        .map(({ row, ...rest }) => ({ address: addressIn(view, row), ...rest })),
    });
    return {
      ...(lagging.length > 0 && { lagging: listed(lagging.sort((a, b) => b.waitMs - a.waitMs)) }),
      ...(turns.length > 0 && { longTurns: listed(turns.sort((a, b) => b.sinceMs - a.sinceMs)) }),
    };
  }

  #turnAgeMs(row: number, nowMs: number): number {
    const sinceMs = this.#view.registry.currentSinceMs[row];
    return sinceMs > 0 ? nowMs - sinceMs : 0;
  }

  #sample(row: number, atMs: number): Sample {
    const { queueDepth, handled } = this.#view.registry;
    const now = { atMs, depth: queueDepth[row], handled: handled[row] };
    const before = this.#samples.get(row);
    if (before === undefined || now.handled < before.handled) return now;
    // Without a finished turn there is no speed to measure. `StallMonitor` reports that.
    if (atMs - before.atMs < WINDOW_MS || now.handled === before.handled) return before;
    const turnMs = (atMs - before.atMs) / (now.handled - before.handled);
    const limitMs = now.depth < SHRUNK * before.depth ? ALWAYS_MS : GROWING_MS;
    return now.depth * turnMs >= limitMs ? { ...now, turnMs } : now;
  }
}

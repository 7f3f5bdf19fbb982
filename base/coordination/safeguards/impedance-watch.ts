/**
 * Detects agents that change their self-reported timing in concert (the `timing_attack` threat). Single reports shift
 * now and then, and a real change that the mesh also measures does not count (`self-reports.ts`). The remaining shifts
 * are suspicious when many happen at once: in several clusters, in the same direction, and far more often than usual.
 * The usual rate is learned, since it depends on how long the tails of the timings are.
 */
import type { ReportCounts } from "./report-counts.ts";

/** How long a shifted report counts, ms. */
const WINDOW_MS = 10_000;
/** Share of the window's reports that must have shifted in one direction, in excess of the usual share. */
const MIN_SHARE = 0.04;
/** The excess must also be as unlikely as this many standard deviations. */
const MIN_DEVIATIONS = 4.5;
/** Reports needed to learn the usual share before anything is detected. */
const LEARNING = 2_000;
/** Fewest clusters with a shifted report, and fewest shifted reports in total. */
const MIN_CLUSTERS = 3;
const MIN_MOVES = 6;
/** Slots per window; the window slides one slot at a time. */
const SLOTS = 10;
/** Windows over which the usual share is learned, so that it adapts within about an hour. */
const LEARNED_WINDOWS = 360;
/** Floor of the usual share, so that a first shifted report is not a surprise. */
const MIN_USUAL = 0.002;

/** Agents that change their reports together. */
export interface CoordinatedMove {
  readonly way: "faster" | "slower";
  /** Reports in the window that shifted in this direction, and all reports in it. */
  readonly moved: number;
  readonly reports: number;
  /** Number of clusters with such reports. */
  readonly clusters: number;
}

/** Tracks the report counts of all clusters. Reads no clock. */
export class ImpedanceWatch {
  readonly #clusters: number;
  /** The counters at the start of each slot of the window, oldest first, and at the last check. */
  #starts: ReportCounts[] = [];
  #last: ReportCounts | undefined;
  readonly #baseline = { faster: 0, slower: 0 };
  /** Number of reports that the usual shares were learned from. */
  #learned = 0;
  /** Whether the last check detected something. */
  #isFound = false;
  #slotMs = 0;

  constructor(clusters: number) {
    this.#clusters = clusters;
  }

  /** Reads the current counts and returns a coordinated shift, if there is one. */
  check(counts: ReportCounts, nowMs: number): CoordinatedMove | undefined {
    const slotMs = WINDOW_MS / SLOTS;
    const last = this.#last;
    const now = byColumn((column) => counts[column].slice());
    this.#last = now;
    if (last === undefined) {
      this.#slotMs = nowMs;
      this.#starts = Array(SLOTS).fill(now);
      return undefined;
    }
    // After a long pause, expire each slot only once.
    const due = Math.min(SLOTS, Math.floor((nowMs - this.#slotMs) / slotMs));
    for (let advanced = 0; advanced < due; advanced++) {
      // Learn only from the slot that leaves the window, so that a starting attack does not raise the usual share.
      const [oldest, next] = this.#starts;
      if (!this.#isFound) this.#learn(increase(oldest, next), increase(oldest, last));
      this.#starts = [...this.#starts.slice(1), last];
    }
    if (due > 0) this.#slotMs = due === SLOTS ? nowMs : this.#slotMs + due * slotMs;
    const window = increase(this.#starts[0], now);
    const isKnown = this.#learned >= LEARNING;
    const found = isKnown
      ? (this.#coordinatedMove("faster", window) ?? this.#coordinatedMove("slower", window))
      : undefined;
    this.#isFound = found !== undefined;
    return found;
  }

  #learn(slot: ReportCounts, window: ReportCounts): void {
    const reports = sumOf(slot.reports);
    if (reports === 0) return;
    const most = LEARNED_WINDOWS * sumOf(window.reports);
    this.#learned = Math.min(this.#learned + reports, Math.max(most, LEARNING));
    for (const way of ["faster", "slower"] as const) {
      const share = sumOf(slot[way]) / reports;
      this.#baseline[way] += ((share - this.#baseline[way]) * reports) / this.#learned;
    }
  }

  #coordinatedMove(way: "faster" | "slower", window: ReportCounts): CoordinatedMove | undefined {
    const reports = sumOf(window.reports);
    const moved = sumOf(window[way]);
    const usual = Math.max(MIN_USUAL, this.#baseline[way]);
    const excess = moved - usual * reports;
    if (moved < MIN_MOVES || excess < MIN_SHARE * reports) return undefined;
    if (deviationsOf(moved, reports, usual) < MIN_DEVIATIONS) return undefined;
    const clusters = window[way].filter((count) => count > 0).length;
    // A small mesh may have fewer clusters than the threshold.
    if (clusters < Math.min(MIN_CLUSTERS, this.#clusters)) return undefined;
    return { way, moved, reports, clusters };
  }
}

function byColumn(of: (column: keyof ReportCounts) => Uint32Array): ReportCounts {
  return { reports: of("reports"), faster: of("faster"), slower: of("slower") };
}

/** The counts between two readings. A Uint32Array wraps the difference as it does the counters. */
function increase(from: ReportCounts, to: ReportCounts): ReportCounts {
  return byColumn((column) => to[column].map((count, cluster) => count - from[column][cluster]));
}

/**
 * How unlikely `moved` of `reports` are at the `usual` share, in standard deviations, by the likelihood ratio (G-test).
 * The normal approximation would give far more false alarms where only a few moves are expected.
 */
function deviationsOf(moved: number, reports: number, usual: number): number {
  const term = (count: number, share: number): number =>
    count > 0 ? count * Math.log(count / (reports * share)) : 0;
  return Math.sqrt(2 * (term(moved, usual) + term(reports - moved, 1 - usual)));
}

function sumOf(column: Uint32Array): number {
  return column.reduce((sum, value) => sum + value, 0);
}

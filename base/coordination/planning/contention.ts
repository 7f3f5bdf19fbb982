/**
 * How much other processes slow the workers down. A worker's measured time is processor time, which knows nothing of a
 * neighbour that takes the cores.
 */

/** Other processes use this many cores on a machine that counts as idle. */
const IDLE_CORES = 0.25;
/** Running time that is assumed to have needed no wait, ms. The waits of a nearly idle thread say little. */
const PRIOR_RUN_MS = 100;
/**
 * The highest {@link contentionBetween}, at which the work is planned to take eight times as long. On a machine that is still
 * busier, no choice of T is reliable.
 */
const MAX_CONTENTION = 7;

/** What an operator can do when other processes delay the workers. `nice` counts only within a cgroup or an autogroup. */
export const PRIORITY_ADVICE =
  "give the mesh priority: CPUWeight=1000 in its systemd unit, cpu_shares in Compose, or nice -n -10 for processes of one session";

/** The processor time used so far, read at `atMs` of a monotonic clock. All times are ms. */
export interface ProcessorTimes {
  readonly atMs: number;
  /** The cores on which this process may run. */
  readonly cores: number;
  /** Time for which other processes have used those cores. */
  readonly othersMs: number;
  /** Time for which the workers have run, and have waited for a core; 0 if the system does not report it. */
  readonly runMs: number;
  readonly waitMs: number;
}

/**
 * The time that other processes would add to the work of `workers` busy threads, as a multiple of that work: 0 on an
 * idle machine, and 1 if the threads get half of the processor time that they would get alone.
 */
export function contentionBetween(
  before: ProcessorTimes,
  after: ProcessorTimes,
  workers: number,
): number {
  const usedCores = (after.othersMs - before.othersMs) / (after.atMs - before.atMs) - IDLE_CORES;
  if (!(usedCores > 0)) return 0;
  // A replaced worker starts counting at 0.
  const runMs = Math.max(0, after.runMs - before.runMs);
  const waitMs = Math.max(0, after.waitMs - before.waitMs);
  // A fair scheduler lets the other processes wait as much as the workers, so they wanted more than they used.
  const wantedCores = usedCores * (1 + waitMs / (runMs + PRIOR_RUN_MS));
  const slowdown = (workers + wantedCores) / Math.max(after.cores, workers);
  return Math.min(MAX_CONTENTION, Math.max(0, slowdown - 1));
}

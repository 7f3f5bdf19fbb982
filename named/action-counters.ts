import type { ThreadContext } from "../actors/thread/context.ts";

/** An action is timed at most once in this time, ms. The calls in between read no clock and allocate nothing. */
const SAMPLE_MS = 10;
/** Devices take any action, so their counters are limited in number and in the length of a name. */
const [MAX_DEVICE_ACTIONS, MAX_NAME_LENGTH] = [32, 64];
const OTHER_ACTIONS = "(other)";

/** What a worker reports of one action. The durations are those of the `timed` calls. */
export type ActionReport = readonly [
  action: string,
  calls: number,
  errors: number,
  timed: number,
  totalMs: number,
  maxMs: number,
];

/** Counts the calls of one action on one worker, and samples their durations. */
export class ActionCounters {
  calls = 0;
  errors = 0;
  #timed = 0;
  #totalMs = 0;
  #maxMs = 0;
  #nextSampleMs = Number.NEGATIVE_INFINITY;

  /** Counts a call. If it is sampled, returns a function to call once at its end. */
  begin(thread: ThreadContext): (() => void) | undefined {
    this.calls++;
    return thread.nowMs < this.#nextSampleMs ? undefined : this.#sample(thread);
  }

  #sample({ nowMs, ports: { clock } }: ThreadContext): () => void {
    this.#nextSampleMs = nowMs + SAMPLE_MS;
    const sinceMs = clock.nowMs();
    return () => {
      const ms = clock.nowMs() - sinceMs;
      this.#timed++;
      this.#totalMs += ms;
      this.#maxMs = Math.max(this.#maxMs, ms);
    };
  }

  report(action: string): ActionReport {
    return [action, this.calls, this.errors, this.#timed, this.#totalMs, this.#maxMs];
  }
}

/** Counts a finished call to a device, among the counters of its kind. It is not timed. */
export function countDeviceCall(
  all: Map<string, ActionCounters>,
  action: string,
  isFailed: boolean,
): void {
  let counters = all.get(action);
  if (counters === undefined) {
    const fits = all.size < MAX_DEVICE_ACTIONS && action.length <= MAX_NAME_LENGTH;
    const name = fits ? action : OTHER_ACTIONS;
    counters = all.get(name) ?? new ActionCounters();
    all.set(name, counters);
  }
  counters.calls++;
  if (isFailed) counters.errors++;
}

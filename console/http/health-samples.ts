/** Runs the checks of `health` for the feed, once for all viewers. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { FeedHealth } from "../dashboard/wire.ts";
import { healthOf } from "../reports/health.ts";
import { type ImpedanceSurvey, surveyImpedance } from "../reports/impedance-survey.ts";
import { errorMessageOf } from "../terminal/exit.ts";

/** Minimum pause between two checks, ms. */
const MIN_PAUSE_MS = 2_000;
/** A pause is this multiple of the check's duration, so that a large mesh spends little time on them. */
const PAUSE_FACTOR = 50;
const MAX_PAUSE_MS = 30_000;
/** How long a survey is reused, ms. It reads every agent on the main thread, and judges five minutes anyway. */
const SURVEY_MS = 120_000;

/** Paces the checks. */
export class HealthSamples {
  readonly #mesh: Mesh;
  readonly #nowMs: () => number;
  #dueMs = Number.NEGATIVE_INFINITY;
  #isChecking = false;
  #survey: { readonly atMs: number; readonly found: ImpedanceSurvey } | undefined;

  constructor(mesh: Mesh, nowMs: () => number) {
    this.#mesh = mesh;
    this.#nowMs = nowMs;
  }

  /** Makes a check due, for a new viewer. */
  hurry(): void {
    this.#dueMs = Number.NEGATIVE_INFINITY;
  }

  /** The findings; undefined if no check is due. A check that fails is itself a finding. */
  async next(): Promise<FeedHealth | undefined> {
    const startMs = this.#nowMs();
    // The date may have been set back.
    const isDue = startMs >= this.#dueMs || this.#dueMs - startMs > MAX_PAUSE_MS;
    if (this.#isChecking || !isDue) return undefined;
    this.#isChecking = true;
    try {
      const { lines } = await healthOf(this.#mesh, startMs, this.#surveyAt(startMs));
      return lines.flatMap(({ name, grade, found }) =>
        grade === "ok" ? [] : { name, grade, found },
      );
    } catch (error) {
      return [{ name: "health", grade: "attention", found: `unknown: ${errorMessageOf(error)}` }];
    } finally {
      const endMs = this.#nowMs();
      const pauseMs = Math.max(MIN_PAUSE_MS, PAUSE_FACTOR * (endMs - startMs));
      this.#dueMs = endMs + Math.min(MAX_PAUSE_MS, pauseMs);
      this.#isChecking = false;
    }
  }

  #surveyAt(nowMs: number): ImpedanceSurvey {
    if (this.#survey === undefined || Math.abs(nowMs - this.#survey.atMs) >= SURVEY_MS)
      this.#survey = { atMs: nowMs, found: surveyImpedance(this.#mesh) };
    return this.#survey.found;
  }
}

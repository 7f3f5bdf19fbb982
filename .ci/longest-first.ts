// Runs the longest test files first, so that no core sits idle waiting for one at the end.
import { relative } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { readDurations } from "./durations.ts";

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const durations = readDurations();
    const secondsOf = ({ moduleId }: TestSpecification): number =>
      durations[relative(this.ctx.config.root, moduleId)] ?? 0;
    // Files without a duration keep the runner's order, by size.
    return (await super.sort(files)).sort((one, other) => secondsOf(other) - secondsOf(one));
  }
}

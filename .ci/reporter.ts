// Tells the scripts of this directory which test files have failed, and records durations for `--record`.
import { appendFileSync } from "node:fs";
import type { Reporter, TestModule } from "vitest/node";
import { recordDurations } from "./durations.ts";

export class RepeatReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const { MESH_REPEAT_FILE, MESH_RECORD_DURATIONS, MESH_RELEASE_CHECK, SEED = "1" } = process.env;
    const variables = `${MESH_RELEASE_CHECK ? "MESH_RELEASE_CHECK=1 " : ""}SEED=${SEED}`;
    const durations: Record<string, number> = {};
    for (const module of modules) {
      const path = module.relativeModuleId;
      const { collectDuration, duration } = module.diagnostic();
      if (module.state() === "passed")
        durations[path] = Math.round((collectDuration + duration) / 1000);
      else if (module.state() === "failed" && MESH_REPEAT_FILE)
        appendFileSync(MESH_REPEAT_FILE, `${variables} npm run test:all -- ${path}\n`);
    }
    if (MESH_RECORD_DURATIONS) recordDurations(durations);
  }
}

/** All that the rest of `runs/` uses of this directory. See README.md. */
export { ChangingStep } from "./changing-step.ts";
export { HistoryChanges } from "./history-changes.ts";
export { rollBackJoints } from "./joint-rollback.ts";
export { RunChanges, type StepSite, type StepWait } from "./run-changes.ts";
export { StepPromise } from "./step-promise.ts";
export { StepTracer } from "./step-tracer.ts";
export { watchToolChanges } from "./tool-changes.ts";

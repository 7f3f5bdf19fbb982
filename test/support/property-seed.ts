// Property tests try the same cases in every run, so that a failure repeats. `SEED=… npm test` tries others.
import * as fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env.SEED ?? 1) });

// The guarantees of fixed agents, over random programs on one node.
// `SEEDS=2000 npx vitest run fixed-guarantees.test` tries more seeds, and `SEEDS=1 SEED=77 TRACE=1` prints the history of one.

import { drawProgram } from "../support/fixed-programs/draw-program.ts";
import { oneNode } from "../support/fixed-programs/one-node.ts";
import { FAULTS_OF_ONE_NODE } from "../support/fixed-programs/processes.ts";
import { runProgram } from "../support/fixed-programs/run.ts";
import { testInvariants } from "../support/fixed-programs/suite.ts";
import { sizeOf } from "../support/release-check.ts";

testInvariants(sizeOf({ usual: 25, release: 2000 }), (seed) =>
  runProgram(drawProgram(seed, FAULTS_OF_ONE_NODE, false), oneNode),
);

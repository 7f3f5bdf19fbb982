// The guarantees of fixed agents, over random programs on three nodes. `SEEDS`, `SEED` and `TRACE` work as for one node.
import { drawProgram } from "../support/fixed-programs/draw-program.ts";
import { runProgram } from "../support/fixed-programs/run.ts";
import { FAULTS_OF_NODES, severalNodes } from "../support/fixed-programs/several-nodes.ts";
import { testInvariants } from "../support/fixed-programs/suite.ts";
import { sizeOf } from "../support/release-check.ts";

testInvariants(sizeOf({ usual: 25, release: 500 }), (seed) =>
  runProgram(drawProgram(seed, FAULTS_OF_NODES, true), severalNodes),
);

// The guarantees of members, over random programs in which they join and leave.
// `SEEDS=2000 npx vitest run fixed-guarantees-members` tries more seeds, and `SEEDS=1 SEED=77 TRACE=1` prints the history of one.

import { testInvariants } from "../support/fixed-programs/suite.ts";
import { drawMemberProgram } from "../support/member-programs/draw-program.ts";
import * as delivery from "../support/member-programs/invariants/delivery.ts";
import * as membership from "../support/member-programs/invariants/membership.ts";
import * as nextOwner from "../support/member-programs/invariants/next-owner.ts";
import { runMemberProgram } from "../support/member-programs/run.ts";
import { lineOf, storyOf } from "../support/member-programs/story.ts";
import { sizeOf } from "../support/release-check.ts";

testInvariants(
  sizeOf({ usual: 25, release: 2000 }),
  (seed) => runMemberProgram(drawMemberProgram(seed)),
  { invariants: [nextOwner, membership, delivery].flatMap(Object.values), lineOf, storyOf },
);

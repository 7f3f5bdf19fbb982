// Power cuts; `npm run prove -- --full power-cuts` has the large numbers. For kill -9 of the same writers see
// durable-kills, conflict-kills and freeze-kill.
import { describe, expect, test } from "vitest";
import { conflictLog, durableSubjects, hastyLog } from "../proofs/durable-subjects.ts";
import { cutAgain, cutPower, whyNoDisks } from "../proofs/power-cut.ts";
import { printedSeed, randomOf } from "../support/mesh.ts";

const CUTS = 2;

const why = await whyNoDisks();
if (why !== undefined) process.stdout.write(`no power is cut: ${why}\n`);

describe.each(durableSubjects)("$name", (subject) => {
  test.skipIf(why !== undefined)("loses no acknowledged data in a power cut", async () => {
    const { acked, lost, faults } = await cutPower(subject, CUTS, randomOf(printedSeed()));
    expect({ lost, faults }).toEqual({ lost: 0, faults: [] });
    expect(acked).toBeGreaterThan(0);
  });
});

test.skipIf(why !== undefined)(
  "the conflict log loses nothing across repeated power cuts, on a disk that fills up and fails",
  async () => {
    const { acked, lost, faults } = await cutAgain(conflictLog, 3, randomOf(printedSeed()));
    expect({ lost, faults }).toEqual({ lost: 0, faults: [] });
    expect(acked).toBeGreaterThan(0);
  },
);

test.skipIf(why !== undefined)(
  "a power cut loses data that was acknowledged without being synced",
  async () => {
    const { acked, lost } = await cutPower(hastyLog, CUTS, randomOf(printedSeed()));
    expect(acked).toBeGreaterThan(0);
    expect(lost).toBeGreaterThan(0);
  },
);

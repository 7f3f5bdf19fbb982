// Main dies with its machine, its worker dies, its disk fails: everything reported as on disk takes effect, once.
import { describe, expect, test } from "vitest";
import type { JournalFile } from "../../storage/journal/journal-files.ts";
import {
  type JournalSabotage,
  type JournalStormOutcome,
  journalStorm,
} from "../support/journal-storm.ts";
import { printedSeed } from "../support/mesh.ts";

const SEEDS = Number(process.env.JOURNAL_STORMS ?? 15);
const FIRST = 1;
const STEPS = 400;

function storm(seed: number, sabotage?: JournalSabotage): Promise<JournalStormOutcome> {
  return journalStorm({ seed, steps: STEPS, ...(sabotage !== undefined && { sabotage }) });
}

test(`${SEEDS} storms: nothing acknowledged is lost, nothing takes effect twice, order is preserved`, async () => {
  // The default seeds; JOURNAL_STORMS runs that many other seeds.
  const first = process.env.JOURNAL_STORMS === undefined ? FIRST : printedSeed();
  const sums = {
    accepted: 0,
    workerDeaths: 0,
    mainDeaths: 0,
    failedTurns: 0,
    diskFaults: 0,
    tornBytes: 0,
  };
  for (let seed = first; seed < first + SEEDS; seed++) {
    const outcome = await storm(seed);
    expect({ seed, violation: outcome.violation }).toEqual({ seed, violation: undefined });
    for (const name of Object.keys(sums) as (keyof typeof sums)[]) sums[name] += outcome[name];
  }
  // Each kind of fault has really happened.
  for (const [name, sum] of Object.entries(sums)) expect(sum, name).toBeGreaterThan(0);
  process.stdout.write(`${JSON.stringify(sums)}\n`);
}, 60_000);

test("the same seed gives the same storm", async () => {
  expect(await storm(7)).toEqual(await storm(7));
});

interface Mutant {
  readonly name: string;
  readonly found: RegExp;
  readonly sabotage: JournalSabotage;
}

/** Modifies the files that the disk creates. */
function files(change: (file: JournalFile) => Partial<JournalFile>): JournalSabotage {
  return {
    disk: (disk) => {
      const create = disk.create.bind(disk);
      disk.create = (name) => {
        const file = create(name);
        return { ...file, ...change(file) };
      };
    },
  };
}

/** Either data is lost, or a start reports that the journal differs from what was written. */
const LOST_OR_SEEN = /^(lost|sound: JournalCorruptError)/;

const MUTANTS: readonly Mutant[] = [
  {
    name: "a failure that deletes the stored state",
    found: /^stored/,
    sabotage: {
      thread: ({ checkpoints }) => {
        checkpoints.survivesFailure = () => false;
      },
    },
  },
  {
    name: "a rollback that keeps the changes of its turn",
    found: /^stored/,
    sabotage: {
      thread: ({ lifecycle }) => {
        lifecycle.starter.reloadState = () => {};
      },
    },
  },
  {
    name: "a repeated turn that sends again what it had sent",
    found: /^once/,
    sabotage: {
      thread: ({ deduplicator }) => {
        deduplicator.repeats = () => false;
      },
    },
  },
  {
    name: "a thread that says accepted before it is on disk",
    found: /^lost/,
    sabotage: {
      thread: ({ journal }) => {
        if (journal === undefined) return;
        const accept = journal.acceptOrWithdraw.bind(journal);
        journal.acceptOrWithdraw = (header, length, replaces, then) => {
          const isTaken = accept(
            header,
            length,
            replaces,
            () => {},
            () => {},
          );
          if (isTaken) queueMicrotask(then);
          return isTaken;
        };
      },
    },
  },
  {
    name: "a thread that rejects a message and leaves it in the journal",
    found: /^rejected/,
    sabotage: {
      thread: ({ journal, thread: { codec } }) => {
        if (journal === undefined) return;
        journal.acceptOrWithdraw = (header, length, _, then, fail) => {
          const isTaken = journal.accept(header, codec, length);
          if (isTaken) journal.onDisk(then, fail);
          return isTaken;
        };
      },
    },
  },
  {
    name: "a thread that does not tell the journal which messages are done",
    found: /^once/,
    sabotage: {
      thread: ({ journal }) => {
        if (journal !== undefined) journal.finished = () => {};
      },
    },
  },
  {
    name: "a thread that tells the journal no states",
    found: /^(lost|once|order)/,
    sabotage: {
      thread: ({ journal }) => {
        if (journal !== undefined) journal.saved = () => {};
      },
    },
  },
  {
    name: "a writer that does not write through",
    found: LOST_OR_SEEN,
    sabotage: files(() => ({ sync: () => {} })),
  },
  {
    name: "a writer that writes through again what could not be",
    found: LOST_OR_SEEN,
    sabotage: files((file) => ({
      sync: () => {
        try {
          file.sync();
        } catch {
          file.sync = () => {};
        }
      },
    })),
  },
  {
    name: "a writer that leaves half a batch where the next one goes",
    found: LOST_OR_SEEN,
    sabotage: files(() => ({ truncate: () => {} })),
  },
];

describe("detects an injected bug:", () => {
  test.each(MUTANTS)("$name", async ({ found, sabotage }) => {
    let violation: string | undefined;
    for (let seed = 1; seed <= 30 && violation === undefined; seed++)
      ({ violation } = await storm(seed, sabotage));
    expect(violation).toMatch(found);
  });
});

// What a mesh has stored after its wall clock was set.

import { join } from "node:path";
import { expect, test } from "vitest";
import { latestBackup, verifyBackup } from "../../runtime/backups/backup-files.ts";
import { readCut } from "../../storage/freeze/cut-file.ts";
import { cutOfJournal } from "../../storage/journal/journal-cut.ts";
import { openJournalFiles } from "../../storage/journal/journal-files.ts";
import { recoverJournal } from "../../storage/journal/journal-recovery.ts";
import { copyOfData, fixturePath } from "../support/fixtures.ts";

/** The date at which the journal's second run was killed. */
const KILLED_MS = 1_798_948_963_752;
const DAY_MS = 86_400_000;

test("messages of two runs, whose clocks were three days and one day behind, have their hour left", () => {
  const recovered = recoverJournal(openJournalFiles(join(copyOfData("clock-steps"), "journal")));
  const { messages } = cutOfJournal(recovered, "arrival", KILLED_MS);
  expect(messages.map(({ leftMs }) => Math.round(leftMs / 60_000))).toEqual([60, 60]);
});

test("a backup has its counter, and its snapshot the clock's offset", async () => {
  const backup = await verifyBackup(await latestBackup(fixturePath("clock-steps/backups")));
  const cut = await readCut(join(backup.path, "state.mesh"));
  expect(backup).toMatchObject({ counter: 1, snapshots: 1, takenMs: cut.takenMs });
  expect(Math.abs(cut.takenMs - KILLED_MS)).toBeLessThan(60_000);
  expect(cut.wallOffsetMs / DAY_MS).toBeCloseTo(3);
});

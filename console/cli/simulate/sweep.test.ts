// A sweep with failing seeds. No real seed fails, so the test supplies the seed runner.
import { tmpdir } from "node:os";
import { expect, test } from "vitest";
import { Person } from "../../../test/support/person.ts";
import { Progress } from "../../terminal/progress.ts";
import { createStyle } from "../../terminal/style.ts";
import { type RunDocument, simulateCommand } from "./simulate-command.ts";
import { sweep } from "./sweep.ts";

test("a sweep reports its progress, the smallest failing seed and how to replay it, and exits with 1", async () => {
  const person = new Person({ cwd: tmpdir() });
  const run = async (seed: number): Promise<RunDocument> => {
    const broken = { invariant: "once", sentence: "nothing twice", detail: "agent 3", seed };
    const violation = seed % 7 === 0 ? { ...broken, atMs: 1_500, step: 12 } : null;
    const replay = `mesh-30k simulate --seed ${seed}`;
    return { seed, happened: { lost: 1 }, violation, replay } as unknown as RunDocument;
  };
  const progress = new Progress(person.face.stderr, "simulation");
  const swept = await sweep(person.face, { words: [], run }, { from: 1, to: 20 }, 1, progress);
  progress.done();
  expect(person.talk).toMatch(/ of 20/);
  const page = simulateCommand.render({ sweep: swept }, createStyle(false));
  expect(page).toMatch(/7 of 1\.\.20 run\n.*7 lost\n.*smallest failing seed 7\n/);
  expect(page).toMatch(/once broken: nothing twice\n[\s\S]*replay: mesh-30k simulate --seed 7$/);
  expect(simulateCommand.exitCode?.({ sweep: swept })).toBe(1);
});

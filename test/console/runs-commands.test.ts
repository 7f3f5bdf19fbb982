// What `runs` and `dead-letters` print about a run with signals.
import { expect, test } from "vitest";
import { deadLettersCommand } from "../../console/catalog/observe/dead-letter-commands.ts";
import { runsCommand } from "../../console/catalog/observe/runs-command.ts";
import { createStyle } from "../../console/terminal/style.ts";
import { signal } from "../../dist/index.js";
import { down, start } from "../support/runs.ts";

test("they follow each signal, and a replay removes only the run's own dead letter", async () => {
  let isDown = true;
  const work = async (ctx, step) => {
    await ctx.receive("paid");
    await ctx.receive("paid", { timeoutMs: 600_000 });
    await step("ship", () => isDown && down());
    return ctx.receive("note");
  };
  const definition = { signals: { paid: signal(), note: signal() } };
  const { mesh, job, oneWay, runs } = await start(work, { definition });
  const print = async (command, args = {}) =>
    command.render(await command.run({ mesh }, args), createStyle(false));
  const show = () => print(runsCommand, { action: "show", agent: "job:a" });
  await oneWay.work();
  await job.paid(5);
  await job.note(7);
  await mesh.advance(120_000);
  expect(await show()).toMatch(/open, waiting.*received: 5.*times out \d{4}-.*waiting: 7/s);

  await mesh.advance(600_000);
  const [{ id }] = await runs();
  expect(await show()).toMatch(/received: 5.*timed out.*dead letter/s);
  expect(await print(deadLettersCommand)).toContain(`${id} did not receive this signal`);
  expect(await print(deadLettersCommand)).toContain(`${id} failed`);

  isDown = false;
  expect(await print(runsCommand)).toContain("then runs replay AGENT");
  const replayed = await print(runsCommand, { action: "replay", agent: "job:a" });
  expect(replayed).toMatch(/1 other dead letter;.*dead-letters replay/);
  expect(mesh.deadLetters.list()).toMatchObject([{ signalRun: id }]);
  await mesh.deadLetters.replayAll();
  await mesh.advance(1000);
  expect([await job.result(), await runs(), mesh.deadLetters.list()]).toEqual([7, [], []]);
});

import { expect, test } from "vitest";
import { failedRunLines } from "../../console/reports/failed-runs.ts";
import { down, start } from "../support/runs.ts";

test("health needs attention only while a failed run waits for an operator", async () => {
  let isDown = true;
  const { mesh, get } = await start((_, step) => step("pay", () => isDown && down()));
  const found = async () => (await failedRunLines(mesh)).map((line) => line.found);
  await expect(get({ idempotencyKey: "awaited" }).work()).rejects.toThrow("down");
  expect(await found()).toEqual([]);

  await get({ idempotencyKey: "one-way", oneWay: true }).work();
  await mesh.advance(1000);
  await mesh.crash();
  expect(await found()).toEqual([expect.stringMatching(/work of job:a: .*down/)]);

  isDown = false;
  await get({ idempotencyKey: "one-way" }).work();
  expect([await found(), mesh.deadLetters.list().length]).toEqual([[], 1]);
});

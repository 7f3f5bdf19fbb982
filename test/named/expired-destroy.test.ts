import { expect, test } from "vitest";
import { start } from "../support/runs.ts";

test("replaying the dead letter of a destroy that timed out keeps the agent", async () => {
  const { mesh, get, job } = await start((ctx) => ctx.sleep(60_000).then(() => "paid"));
  await job.peek();
  const paid = get({ timeoutMs: 120_000 }).work();
  await expect(mesh.named.destroy("job:a")).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
  await paid;
  await mesh.advance(1000);
  expect(await mesh.deadLetters.replayAll({ reason: "expired" })).toMatchObject({ replayed: 1 });
  await mesh.advance(1000);
  expect(await job.result()).toBe("paid");
});

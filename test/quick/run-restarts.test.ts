import { expect, test } from "vitest";
import { start } from "../support/runs.ts";

const DAY_MS = 86_400_000;

test("a restart that waits in vain behind a run says how to end that run", async () => {
  const { mesh, oneWay } = await start((ctx) => ctx.step("wait", () => ctx.sleep(DAY_MS)));
  await oneWay.work();
  await mesh.advance(100);
  await expect(mesh.restart("job:a")).rejects.toMatchObject({
    code: "MESH_TIMEOUT",
    message: expect.stringMatching(/^job:a did not answer within 30000 ms.*runs cancel/),
  });
});

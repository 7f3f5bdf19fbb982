import { expect, test } from "vitest";
import { callConfirmer } from "./confirmed-calls.ts";

test("work from before a takeover is not confirmed after it, although the journal is copied again", async () => {
  const endpoint = { isCopied: () => true, losses: 2, losing: 0, lostMs: 500, storeFailure() {} };
  const confirm = callConfirmer(endpoint, { nowMs: () => 900 }, () => () => {});
  await expect(confirm(Promise.resolve("undone"), 1000, 400)).rejects.toMatchObject({
    code: "MESH_CALL_UNCERTAIN",
  });
  expect(await confirm(Promise.resolve("kept"), 1000, 600)).toBe("kept");
});

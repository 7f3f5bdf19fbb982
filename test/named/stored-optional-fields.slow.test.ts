// Stored fields that a record may lack.
import { once } from "node:events";
import { createServer } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { startNamed } from "../support/named.ts";

test("a run's errorCode and requestKey, and an answer's retries, are read", async () => {
  const methods = [];
  const bank = createServer(({ method }, response) => methods.push(method) && response.end());
  await once(bank.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void bank.close());
  await using mesh = await startNamed({
    kinds: fixturePath("optional-fields/kinds.mjs"),
    dataDir: copyOfData("optional-fields"),
    remoteKinds: {
      service: { http: { members: { bank: `http://127.0.0.1:${bank.address().port}` } } },
    },
    workers: 1,
  });
  const get = (kind, key) => mesh.get(kind, key, { timeoutMs: 60_000 });
  const endingsOf = async (key) => {
    await expect.poll(async () => (await get("thread", key).state()).chat.answer).toBeUndefined();
    return (await get("thread", key).state()).endings;
  };
  expect(await endingsOf("departed")).toEqual(["MESH_STEP_ORDER"]);
  // The stored answer is its last retry.
  expect(await endingsOf("retried")).toEqual(["overloaded", "overloaded"]);
  // Without the key, the run would give up before it asks the service's session, with another text.
  expect(await get("job", "a").outcome()).toEqual({
    code: "MESH_CALL_UNCERTAIN",
    message: expect.stringContaining("restarted before the request was answered"),
  });
  expect(methods).not.toContain("POST");
});

// Run with `node --test`. Kills the process at each request to the payment provider, and between all stages.
import assert from "node:assert/strict";
import { test } from "node:test";
import { testMesh } from "mesh-30k/testing";
import * as kinds from "./kinds.js";
import { payments } from "./payments.js";

const DAY_MS = 86_400_000;
const { transfer } = payments;

for (const isApproved of [true, false]) {
  test(`an order that is ${isApproved ? "approved" : "never approved"} takes effect once`, async (t) => {
    const mesh = await testMesh({ kinds, log: "silent", realWaitMs: 1 });
    payments.ledger.clear();
    let requests = 0;
    // Of three requests, the first never arrives, and the answer to the second is lost.
    t.mock.method(payments, "transfer", (request) => {
      const answer = ++requests % 3 === 1 ? undefined : transfer.call(payments, request);
      return requests % 3 === 0 ? answer : new Promise(() => {});
    });
    const crashThrice = async () => {
      for (let i = 0; i < 3; i++) {
        await mesh.advance(100);
        await mesh.crash();
      }
    };
    const order = mesh.get("order", "o-1");
    await mesh.get("stock", "desk").add(5);
    await order.place("desk", 80_000);
    await crashThrice();
    assert.equal(
      (await mesh.find("order", { status: "awaiting approval" }).next()).value.key,
      "o-1",
    );
    if (isApproved) await order.approve();
    await mesh.advance(2 * DAY_MS);
    await crashThrice();

    const ending = isApproved ? ["shipped"] : ["expired", "refunded"];
    assert.deepEqual(await order.history(), ["placed", "awaiting approval", ...ending]);
    assert.deepEqual([...payments.ledger.values()], isApproved ? [80_000] : [80_000, -80_000]);
    assert.equal(requests, 3 * payments.ledger.size);
    assert.equal(await mesh.get("stock", "desk").count(), isApproved ? 4 : 5);
  });
}

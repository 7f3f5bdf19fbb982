// Run with `node --test`. Kills the process at each request to the payment provider.
import assert from "node:assert/strict";
import { test } from "node:test";
import { testMesh } from "mesh-30k/testing";
import * as kinds from "./kinds.js";
import { payments } from "./payments.js";

const DAY_MS = 86_400_000;

const ENDINGS = {
  approved: ["placed", "awaiting approval", "shipped"],
  "never approved": ["placed", "awaiting approval", "refunded"],
  "cancelled while it is charged": ["placed", "cancelled"],
};

for (const [ending, history] of Object.entries(ENDINGS)) {
  test(`an order that is ${ending} is paid once or refunded`, async (t) => {
    const mesh = await testMesh({ kinds, strict: true, log: "silent", realWaitMs: 1 });
    payments.charges.clear();
    payments.refunded.clear();
    for (const method of ["charge", "refund"]) {
      const send = payments[method].bind(payments);
      let requests = 0;
      // Of three requests, the first never arrives, and the answer to the second is lost.
      t.mock.method(payments, method, (request) => {
        const answer = ++requests % 3 === 1 ? undefined : send(request);
        return requests % 3 === 0 ? answer : new Promise(() => {});
      });
    }
    const crash = async (times) => {
      for (let i = 0; i < times; i++) {
        await mesh.advance(100);
        await mesh.crash();
      }
    };
    const order = mesh.get("order", "o-1");
    await mesh.get("stock", "desk").add(5);
    const checkout = mesh.get("checkout", "o-1", { oneWay: true });
    await checkout.run("desk", 80_000);
    await crash(1);
    await mesh.advance(100);
    if (history[1] === "cancelled") await checkout.cancel();
    await crash(2);
    if (ending === "approved") await checkout.approved();
    await mesh.advance(2 * DAY_MS);
    await crash(3);

    assert.deepEqual(await order.history(), history);
    assert.deepEqual([...payments.charges.values()], [{ order: "o-1", cents: 80_000 }]);
    assert.equal(payments.refunded.has("o-1"), ending !== "approved");
    assert.equal(await mesh.get("stock", "desk").count(), ending === "approved" ? 4 : 5);
  });
}

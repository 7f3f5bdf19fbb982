// A call that destroys its agent keeps its result for repeats, as other calls do.
import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { account, start } from "../support/runs.ts";

const voucher = defineKind({
  actions: {
    redeem(ctx, to) {
      ctx.get(account, to, { oneWay: true }).debit(-50);
      ctx.destroy();
      return `50 for ${to}`;
    },
  },
});

const keyed = (mesh, to) => mesh.get("voucher", "v", { idempotencyKey: "k" }).redeem(to);
const ticket = { session: "tab", number: 1, settled: 0 };
const resent = (mesh, to) => mesh.named.port.call("voucher", "v", "redeem", [to], {}, { ticket });

test.each([
  ["a repeat with its key", keyed],
  ["a client's resend", resent],
])("%s gets the first result, also after a crash", async (_, redeem) => {
  const { mesh, balance } = await start(() => {}, { kinds: { voucher } });
  const results = [await redeem(mesh, "b"), await redeem(mesh, "b")];
  await mesh.crash();
  results.push(await redeem(mesh, "b"));
  await mesh.settle();
  expect([results, await balance()]).toEqual([Array(3).fill("50 for b"), 150]);
  const look = mesh.get("voucher", "v", { create: false }).redeem("b");
  await expect(look).rejects.toMatchObject({ code: "MESH_NOT_FOUND" });
});

test("the key is refused with other arguments, and forgotten after two days", async () => {
  const { mesh } = await start(() => {}, { kinds: { voucher } });
  await keyed(mesh, "b");
  await expect(keyed(mesh, "c")).rejects.toMatchObject({ code: "MESH_KEY_REUSED" });
  await mesh.advance(49 * 3_600_000);
  await mesh.named.flush();
  expect(await mesh.named.store.load(["voucher:v"])).toEqual([undefined]);
});

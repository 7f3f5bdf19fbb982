// Runs of format 3, and values with stand-ins.
import { expect, test } from "vitest";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { startNamed } from "../support/named.ts";

const open = () =>
  startNamed({ kinds: fixturePath("runs-3/kinds.mjs"), dataDir: copyOfData("runs-3"), workers: 1 });
const poll = (read) => expect.poll(read, { timeout: 30_000 });
const errorOf = (mesh, agent) =>
  poll(async () => (await mesh.named.runs.list()).find((run) => run.agent === agent)?.error);

test("a run gets its schema's output, its step's error and its argument's stand-in", async () => {
  await using mesh = await open();
  const order = mesh.get("order", "a");
  await order.go(false);
  await poll(() => order.seen()).toEqual(["first", true, 5, true, "MESH_UNSUPPORTED_VALUE"]);
});

test("a run fails if it uses what its step's result has left out", async () => {
  await using mesh = await open();
  await mesh.get("order", "a").go(true);
  await errorOf(mesh, "order:a").toMatch(/step\("send"\)\.close/);
});

test("a retry compares the fields that its first attempt read", async () => {
  await using mesh = await open();
  const [letter] = await mesh.deadLetters.list();
  await mesh.deadLetters.replay(letter.id);
  await errorOf(mesh, "cart:a").toMatch(/"total" has changed/);
  const [{ id }] = await mesh.named.runs.list({ status: "failed" });
  await mesh.named.runs.replay("cart:a", id);
  await poll(() => mesh.get("cart", "a").paid()).toBe(10);
});

test("the resent call of an ordinary action does not repeat its awaited call", async () => {
  await using mesh = await open();
  const ticket = { session: "a".repeat(24), number: 1, settled: 0 };
  const resend = (password) =>
    mesh.named.port.call("teller", "a", "pay", [password], {}, { ticket });
  expect(await resend("hunter2-secret")).toBe(14);
  expect(await mesh.get("account", "a").add(0)).toBe(14);
});

test("a run whose arguments an earlier start has encrypted is shown, and is not replayed", async () => {
  const kinds = fixturePath("sealed-run/kinds.mjs");
  await using mesh = await startNamed({ kinds, dataDir: copyOfData("sealed-run"), workers: 1 });
  const [{ id, run }] = await mesh.deadLetters.list();
  const { args, history } = await mesh.named.runs.show("trip:a", run);
  expect([args, history[0].name]).toEqual(["[encrypted]", "account:a.debit"]);
  await mesh.deadLetters.replay(id);
  await errorOf(mesh, "trip:a").toMatch(/cannot be replayed/);
  expect(await mesh.get("account", "a").cents()).toBe(70);
});

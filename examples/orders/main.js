// Places four orders, cancels one, and approves the other that waits for a person. With DATA_DIR they survive a kill.
import { createMesh } from "mesh-30k";

const { DATA_DIR } = process.env;
const kinds = new URL("./kinds.js", import.meta.url);
const mesh = await createMesh({ kinds, log: "error", ...(DATA_DIR && { dataDir: DATA_DIR }) });

/** Resolves when an order has none of these statuses. */
async function leaves(key, ...statuses) {
  const watch = await mesh.watch("order", key).status();
  await new Promise((resolve) => watch.subscribe((it) => statuses.includes(it) || resolve()));
  await watch.close();
}

await mesh.get("stock", "desk", { idempotencyKey: "first delivery" }).add(5);
const prices = { small: 9_900, unwanted: 60_000, large: 80_000, huge: 2_000_000 };
for (const [key, cents] of Object.entries(prices)) {
  await mesh.get("checkout", key, { oneWay: true }).run("desk", cents);
  await leaves(key, "new", "placed");
}

await mesh.get("checkout", "unwanted").cancel();
for await (const { key } of mesh.find("order", { status: "awaiting approval" })) {
  await mesh.get("checkout", key).approved();
  await leaves(key, "awaiting approval");
}
for await (const { key } of mesh.find("order", {}, { orderBy: "cents" }))
  console.log(`${key}: ${(await mesh.get("order", key).history()).join(", ")}`);
await mesh.stop();

// Places four orders, cancels one, and approves the other that waits for a person. With DATA_DIR they survive a kill.
import { createMesh } from "mesh-30k";

const { DATA_DIR } = process.env;
const kinds = new URL("./kinds.js", import.meta.url);
const mesh = await createMesh({ kinds, log: "error", ...(DATA_DIR && { dataDir: DATA_DIR }) });
await mesh.get("stock", "desk", { idempotencyKey: "first delivery" }).add(5);
const prices = { small: 9_900, unwanted: 60_000, large: 80_000, huge: 2_000_000 };
for (const [key, cents] of Object.entries(prices))
  await mesh.get("order", key, { idempotencyKey: "checkout" }).place("desk", cents);

await mesh.get("order", "unwanted").cancel();
await mesh.all("order", { where: { status: "awaiting approval" } }).approve();
for await (const { key } of mesh.find("order", {}, { orderBy: "cents" }))
  console.log(`${key}: ${(await mesh.get("order", key).history()).join(", ")}`);
await mesh.stop();

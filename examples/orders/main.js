// Places three orders, and approves those that wait for a person. Add `dataDir` to make them survive a kill.
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "mesh-30k";

const mesh = await createMesh({ kinds: new URL("./kinds.js", import.meta.url), log: "error" });
await mesh.get("stock", "desk").add(5);
for (const [key, cents] of Object.entries({ small: 9_900, large: 80_000, huge: 2_000_000 }))
  await mesh.get("order", key).place("desk", cents);
while (!(await mesh.find("order", { status: "placed" }).next()).done) await sleep(10);

await mesh.all("order", { where: { status: "awaiting approval" } }).approve();
for await (const { key } of mesh.find("order", {}, { orderBy: "cents" }))
  console.log(`${key}: ${(await mesh.get("order", key).history()).join(", ")}`);
await mesh.stop();

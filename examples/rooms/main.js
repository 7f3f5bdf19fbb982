import { setTimeout } from "node:timers/promises";
import { createMesh } from "mesh-30k";

// Add `dataDir: "data"` and the agents survive a restart.
const mesh = await createMesh({ kinds: new URL("./kinds.js", import.meta.url), log: "silent" });
await mesh.get("device", "t-1").report("kitchen", 22);
await mesh.get("device", "t-2").report("kitchen", 24);
await mesh.get("device", "t-3").report("cellar", 11);

// One-way calls are still on their way when `report` resolves.
const building = mesh.get("building", "main");
while ((await building.summary()).mean !== 17) await setTimeout(10);
const { rooms, mean } = await building.summary();
console.log(`kitchen ${rooms.kitchen}, cellar ${rooms.cellar}, mean ${mean}`);
await mesh.stop();

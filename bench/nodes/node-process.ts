// A node that runs until it is killed, or its parent ends.
import { createMesh } from "../../index.ts";

process.on("disconnect", () => process.exit());
await createMesh(JSON.parse(process.argv[2]));
process.send?.("ready");

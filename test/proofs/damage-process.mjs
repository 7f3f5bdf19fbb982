// Makes the calls that damage-history.ts sends on stdin, and then stops or is killed.
import { json } from "node:stream/consumers";
import { createMesh } from "../../dist/index.js";

const { options, steps, isKilled } = await json(process.stdin);
const mesh = await createMesh(options);
for (const [key, action, ...args] of steps)
  await (action === "flush" ? mesh.named.flush() : mesh.get("ledger", key)[action](...args));
if (isKilled) process.kill(process.pid, "SIGKILL");
await mesh.stop();

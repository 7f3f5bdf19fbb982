// Transfers money among named agents until it is killed, and prints the sender of each acknowledged transfer.
import { createMesh } from "../../dist/index.js";
import { printNow } from "./print-now.mjs";

const options = JSON.parse(process.argv[2]);
const mesh = await createMesh(options);
await mesh.get("counter", "alarm").addIn(1500, 1);
await Promise.all(
  Array.from({ length: 20 }, async (_, from) => {
    for (let n = 0; ; n++) {
      const action = n % 2 === 0 ? "transfer" : "slowTransfer";
      const to = String((from + n) % 20);
      const sent = await mesh.get("account", String(from))[action](to, 1);
      printNow(`${from} ${sent}\n`);
    }
  }),
);

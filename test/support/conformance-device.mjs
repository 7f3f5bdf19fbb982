// The device of the conformance suite. `conformance-device.py` does the same.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { conflict, fileKeyStore, joinMesh } from "../../dist/features/client/node.js";

const [url, key, joinToken, directory] = process.argv.slice(2);
const say = (line) => console.log(line);
const actions = {
  echo: (_, value) => value,
  unsendable: () => ({ inner: () => {} }),
  large: () => "x".repeat(300_000),
  fail: () => Promise.reject(Object.assign(new Error("too hot"), { code: "TOO_HOT" })),
  disagree: (_, received) => conflict({ type: "DATA_CONTRADICTION", expected: 1, received }),
  fade: { prepare: (_, to) => [to, Date.now()], act: (_, prepared) => [...prepared, Date.now()] },
  async note(_, text, delayMs = 0) {
    say(`begin ${text}`);
    await sleep(delayMs);
    say(`end ${text}`);
  },
  async hang({ signal }, text) {
    say(`hanging ${text}`);
    await once(signal, "abort");
    say(`cancelled ${text}`);
  },
  async ask(_, action, ...args) {
    await sleep(1);
    return link.get("twin", key)[action](...args);
  },
  burst: (_, length) =>
    Promise.all(Array.from({ length }, () => link.get("twin", key).length("x".repeat(50_000)))),
  reboot: () => process.exit(10),
};
const link = await joinMesh({
  url,
  kind: "lamp",
  key,
  joinToken,
  actions,
  keyStore: fileKeyStore(directory),
  tags: { floor: 2 },
  onStatus: (status, error) => say(status === "closed" ? `closed ${error?.reason}` : status),
}).catch(() => process.exit(1));
for await (const line of createInterface(process.stdin)) {
  await link.get("twin", key, { oneWay: line.startsWith("one-way") }).report(line);
  say(`reported ${line}`);
}
await link.close();

// Each thread that imports this module collects its garbage on request, as V8 does over a long pause.
import { Session } from "node:inspector/promises";
import { setTimeout as sleep } from "node:timers/promises";

/** V8 keeps an unused hidden class for two collections. */
const COLLECTIONS = 4;

const channel = new BroadcastChannel("collect-garbage");
channel.unref();
channel.onmessage = async ({ data }) => {
  if (data !== "collect") return;
  await collect();
  channel.postMessage("collected");
};

async function collect() {
  const session = new Session();
  const keepAlive = setInterval(() => {}, 10);
  session.connect();
  for (let i = 0; i < COLLECTIONS; i++) {
    await session.post("HeapProfiler.collectGarbage");
    await sleep(10);
  }
  session.disconnect();
  clearInterval(keepAlive);
}

/** For the main thread of a mesh with one worker: resolves when both have collected. */
export async function collectEverywhere() {
  const collected = new Promise((resolve) =>
    channel.addEventListener("message", resolve, { once: true }),
  );
  channel.postMessage("collect");
  await collected;
  await collect();
}

// A promise of `later` that can never settle is freed, and one that still can is followed to its end.
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { defineAgent, later, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc");
const GATEWAY = "hall/gateway";

/** A gateway whose device never replies. It keeps only the requests that say "keep". */
async function gatewayMesh() {
  const envelopes = [];
  const kept = [];
  const gateway = defineAgent({
    init: () => ({ replies: 0 }),
    receive(state, message, { envelope, signal }) {
      if (message === "replies") return ready(state.replies);
      envelopes.push(new WeakRef(envelope));
      const reply = new Promise((resolve) => {
        if (message === "keep") kept.push(resolve);
        if (message === "listen") signal.addEventListener("abort", () => kept.includes(resolve));
      });
      return later(reply.then(() => void state.replies++));
    },
    snapshot: (state) => state,
    restore: (state) => state,
  });
  const tree = { hall: { agents: { gateway: 1 } } };
  const mesh = await testMesh({ agent: { gateway }, tree, log: "silent", realWaitMs: 0 });
  const countOpen = () => {
    collect();
    return envelopes.filter((envelope) => envelope.deref() !== undefined).length;
  };
  return { mesh, kept, countOpen };
}

const timeOut = (mesh, message) => mesh.ask(GATEWAY, message, { timeoutMs: 100 });

test.each([
  ["an ask that has timed out", (mesh) => timeOut(mesh, "forget")],
  ["such an ask whose signal has a listener", (mesh) => timeOut(mesh, "listen")],
  ["a tell", (mesh) => mesh.tell(GATEWAY, "forget")],
])("%s is freed with its promise", async (_what, send) => {
  const { mesh, countOpen } = await gatewayMesh();
  for (let i = 0; i < 20; i++) await send(mesh);
  await timeOut(mesh, "keep");
  await mesh.advance(1000);
  await expect.poll(countOpen).toBe(1);
});

test("a promise that settles after its ask has timed out still has its change saved", async () => {
  const { mesh, kept, countOpen } = await gatewayMesh();
  await timeOut(mesh, "keep");
  await timeOut(mesh, "forget");
  await mesh.advance(1000);
  await expect.poll(countOpen).toBe(1);
  kept[0]();
  await mesh.advance(1000);
  await mesh.crashWorker();
  expect(await mesh.ask(GATEWAY, "replies")).toEqual(ready(1));
});

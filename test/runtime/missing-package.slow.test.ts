// Workers die while the package's files are missing, as during `npm ci`.
import { expect, test } from "vitest";
import { projectWithCopy } from "../support/installed-copy.ts";

const program = (ending) => `
  import { renameSync } from "node:fs";
  import { setTimeout as sleep } from "node:timers/promises";
  import { createMesh } from "mesh-30k";
  const mesh = await createMesh({ agent: "./agent.js", topology: { total: 1 }, workers: 1, watchdogMs: 60000, log: "error" });
  // The log has only the first of them.
  let failedLoads = 0;
  process.on("worker", (thread) => thread.on("error", () => failedLoads++));
  renameSync("node_modules/mesh-30k", "away");
  // A spare thread may cover the first death.
  const kill = () => mesh.kill("worker-1").catch(() => {});
  const stopKilling = mesh.on("workerBack", kill);
  kill();
  while (failedLoads < 3) await sleep(100);
  stopKilling();
  ${ending}
  await mesh.stop({ deadlineMs: 100 });
  console.log("stopped");`;

test.each([
  [
    "the worker returns once they are back",
    `renameSync("away", "node_modules/mesh-30k");
    console.log((await mesh.ask("sector-1/cluster-1/agent-1", {}, { timeoutMs: 40000 })).value);`,
    "back\nstopped\n",
  ],
  // By then the spare thread has failed to load too.
  ["the mesh stops without them", "await sleep(6000);", "stopped\n"],
])("%s", async (_, ending, expected) => {
  const { node } = projectWithCopy({
    "agent.js":
      'export default { init: () => ({}), receive: () => ({ state: 1, value: "back" }) };',
    "main.js": program(ending),
  });
  const { code, stdout, stderr } = await node("main.js");
  expect({ code, stdout }, stderr).toEqual({ code: 0, stdout: expected });
});

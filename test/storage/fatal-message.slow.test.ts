// A durable message that ends the whole process, as a native library's crash does.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../support/named.ts";

const PACKAGE = new URL("../../dist/index.js", import.meta.url);

const AGENT = `export default {
  init: () => ({ read: [] }),
  receive(state, file) {
    if (file === "bad") process.kill(process.pid, "SIGKILL");
    if (file !== "list") state.read.push(file);
    return { state: 1, value: state.read };
  },
  snapshot: (state) => state,
  restore: (state) => state,
};`;

const APP = `import { createMesh } from "${PACKAGE}";
const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 };
const mesh = await createMesh({ agent: "./agent.mjs", topology, dataDir: "data", workers: 1, log: "silent" });
if (process.argv[2] === "0") await Promise.all(["bad", "good"].map((file) => mesh.tell(0, file, { durable: true })));
const { value } = await mesh.ask(0, "list", { timeoutMs: 60_000 });
while (mesh.deadLetters.list().length === 0) await new Promise((resolve) => setTimeout(resolve, 10));
console.log(JSON.stringify([value, mesh.deadLetters.list().map(({ reason, message }) => [reason, message])]));
await mesh.stop();`;

test("becomes poison, and the message that only waited behind it is handled", () => {
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, "agent.mjs"), AGENT);
  writeFileSync(join(cwd, "app.mjs"), APP);
  const start = (number) =>
    spawnSync(process.execPath, ["app.mjs", `${number}`], { cwd, timeout: 60_000 });
  // The first death counts no attempt, because nothing shows which turn was open.
  for (let number = 0; number < 4; number++) expect(start(number).signal).toBe("SIGKILL");
  expect(JSON.parse(String(start(4).stdout))).toEqual([["good"], [["poison", "bad"]]]);
});

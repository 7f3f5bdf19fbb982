// A mesh stays inside its container's memory and its limit of open files without being told.
import { expect, test } from "vitest";
import { projectWith } from "../support/project.ts";

const KINDS = `import { defineKind } from "mesh-30k";
  export const note = defineKind({
    state: () => ({ text: "" }),
    actions: {
      write: (ctx, length) => void (ctx.state.text = ctx.key.padEnd(length, ".")),
      read: (ctx) => [ctx.state.text.replaceAll(".", ""), ctx.state.text.length],
    },
  });`;

test.each([
  { length: 200_000, count: 160, dataDir: "data" },
  { length: 30_000, count: 800, dataDir: "data" },
  { length: 200_000, count: 160, dataDir: undefined },
])("agents are unloaded by their bytes, and keep their states: %j", async (given) => {
  const { node } = projectWith({
    // Leaves active agents the least: 16 MiB.
    "limit.cjs": "process.constrainedMemory = () => 200 * 2 ** 20;",
    "kinds.js": KINDS,
    "app.js": `import { createMesh } from "mesh-30k";
      const { length, count, dataDir } = ${JSON.stringify(given)};
      const mesh = await createMesh({ kinds: "./kinds.js", dataDir, workers: 1, watchdogMs: 30_000, log: "warn" });
      const keys = Array.from({ length: count }, (_, i) => "n" + i);
      const settled = async () => {
        while (mesh.status().agents.active * 2 * length > 16 * 2 ** 20) await new Promise((go) => setTimeout(go, 20));
      };
      await Promise.all(keys.map((key) => mesh.get("note", key).write(length)));
      await settled();
      const read = await Promise.all(keys.map((key) => mesh.get("note", key).read()));
      await settled();
      console.log(read.filter(([key, size], i) => key === keys[i] && size === length).length);
      await mesh.stop();`,
  });
  const ended = await node("--require", "./limit.cjs", "app.js");
  expect(ended).toEqual({ code: 0, stdout: `${given.count}\n`, stderr: "" });
});

// Node ends a process's threads wherever they are at `process.exit()`, which must not abort it.
import { expect, test } from "vitest";
import { projectWith } from "../support/project.ts";

const EXITS = 6;

test("process.exit() keeps its code while the store's thread reads rows", async () => {
  const { node } = projectWith({
    "kinds.js": `import { defineKind, table } from "mesh-30k";
      export const log = defineKind({
        state: () => ({}),
        tables: { lines: table() },
        actions: {
          fill(ctx) { for (let i = 0; i < 5000; i++) ctx.tables.lines.set(i, i); },
          scan: { read: async (ctx) => (await Promise.all(Array.from({ length: 50 }, () => ctx.tables.lines.list({ limit: 1000 })))).length },
        },
      });`,
    "app.js": `import { createMesh } from "mesh-30k";
      const mesh = await createMesh({ kinds: "./kinds.js", dataDir: "data", workers: 1, log: "silent", watchdogMs: 30_000 });
      const log = mesh.get("log", "one");
      if (process.argv[2] === "fill") await log.fill().then(() => mesh.stop());
      else {
        await Promise.race(Array.from({ length: 16 }, () => log.scan()));
        process.exit(7);
      }`,
  });
  expect(await node("app.js", "fill")).toMatchObject({ code: 0 });
  for (let exit = 0; exit < EXITS; exit++)
    expect(await node("app.js")).toMatchObject({ code: 7, stderr: "" });
});

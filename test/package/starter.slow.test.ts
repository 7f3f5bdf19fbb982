// The project that `init` writes, and what its server relies on.
import { join } from "node:path";
import { expect, test } from "vitest";
import { startServer } from "../support/pages.ts";
import { projectWith, ROOT } from "../support/project.ts";

test("the starter passes its tests, serves its page and its agents, and stops at a signal", async () => {
  const { directory, node } = projectWith({});
  expect(await node(join(ROOT, "runtime/index.js"), "init")).toMatchObject({ code: 0 });
  expect(await node("--test")).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/pass [1-9]/),
  });
  const { port, stop } = await startServer(["server.js"], directory);
  const url = `http://127.0.0.1:${port}`;
  expect(await (await fetch(url)).text()).toContain("<script");
  expect((await fetch(`${url}/mesh/lamp/porch/status`, { method: "POST" })).status).toBe(200);
  expect(await stop()).toBe(0);
});

test("a server that was told to listen has its address when attachMesh returns", async () => {
  const { node } = projectWith({
    "kinds.js": `import { defineKind } from "mesh-30k";
      export const lamp = defineKind({ state: () => ({}), actions: { on: () => true } });`,
    "app.js": `import { createServer } from "node:http";
      import { attachMesh, createMesh } from "mesh-30k";
      const mesh = await createMesh({ kinds: "./kinds.js", workers: 1, log: "silent" });
      for (let i = 0; i < 2; i++) {
        const server = createServer().listen(0, "127.0.0.1");
        await attachMesh(mesh, server, { allow: () => true });
        console.log(server.address().address);
        server.close();
      }
      await mesh.stop();`,
  });
  expect(await node("app.js")).toMatchObject({ code: 0, stdout: "127.0.0.1\n127.0.0.1\n" });
});

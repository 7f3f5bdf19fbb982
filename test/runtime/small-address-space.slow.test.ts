// A mesh on a 32-bit Node, imitated: a growable buffer takes all of its addresses at once, and there are 1 GiB of them.
import { expect, test } from "vitest";
import { smallOverflow } from "../../mailbox/overflow-memory.ts";
import { projectWith } from "../support/project.ts";

const FILES = {
  "32-bit.cjs": `
    require("node:os").availableParallelism = () => 8;
    require("node:module").syncBuiltinESMExports();
    Object.defineProperty(process, "arch", { value: "arm" });
    let freeBytes = 2 ** 30;
    globalThis.SharedArrayBuffer = new Proxy(SharedArrayBuffer, {
      construct(Real, [length, options]) {
        freeBytes -= options?.maxByteLength ?? length;
        if (freeBytes < 0) throw new RangeError("Array buffer allocation failed");
        return new Real(length, options);
      },
    });`,
  "agent.js": "export default { init: () => ({}), receive() {} };",
  "main.js": `
    import { createMesh } from "mesh-30k";
    const topology = { sectors: 8, clustersPerSector: 1, agentsPerCluster: 1 };
    const mesh = await createMesh({ agent: "./agent.js", topology, log: "silent", ...JSON.parse(process.argv[2]) });
    console.log((await mesh.ask(7, {})).state, mesh.status().workers.length <= 4);
    await mesh.stop();`,
};

const run = (options: object) =>
  projectWith(FILES).node("--require", "./32-bit.cjs", "main.js", JSON.stringify(options));

test.each([{}, { workers: 4, dataDir: "data" }])("a mesh starts with %j", async (options) => {
  expect(await run(options)).toMatchObject({ code: 0, stdout: "1 true\n" });
});

test("options that do not fit are named", async () => {
  const { stderr } = await run({ workers: 4, overflowBytes: 2 ** 28 });
  expect(stderr).toMatch(/workers: expected fewer, or a smaller .*overflowBytes, or a 64-bit Node/);
});

test("the overflow is small, unless a start restores more", () => {
  expect(smallOverflow({}, [])).toEqual({ limitBytes: 16 * 2 ** 20, limitMessages: 250_000 });
  const restored = new Array(300_000).fill(36);
  expect(smallOverflow({}, restored)).toEqual({ limitBytes: 30_000_000, limitMessages: 300_000 });
});

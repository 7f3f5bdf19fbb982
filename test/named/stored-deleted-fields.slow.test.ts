// Records and exports that list the fields which actions have deleted, opened by a kind that has since got `points`.
import { expect, test } from "vitest";
import { commandLine, newDirectory } from "../support/embedded.ts";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { kindsModule, startNamed } from "../support/named.ts";

const kinds = fixturePath("deleted-fields/kinds.mjs");
const dropped = { sales: 3, stock: {}, lines: [] };

test("records of formats 9 to 16 keep their deletions, and get the new field", async () => {
  const dataDir = copyOfData("deleted-fields");
  const keys = ["plain", "rows", "large", "large-rows"].flatMap((key) => [key, `${key}-results`]);
  for (let start = 0; start < 2; start++) {
    await using mesh = await startNamed({ kinds, dataDir, maxActive: 600, workers: 1 });
    const read = (key) => mesh.get("shop", key).read();
    for (const key of keys) {
      const lines = key.includes("large") ? Array(200).fill("a long line") : [];
      const rows = key.includes("rows") ? 3 : 0;
      expect(await read(key)).toEqual([{ ...dropped, lines, points: 0 }, rows]);
    }
    expect(await read("many")).toEqual([dropped, 0]);
    const whole = { ...dropped, coupon: "new", stock: { apples: 1 }, points: 0 };
    expect(await read("whole")).toEqual([whole, 0]);
    await mesh.named.flush();
  }
});

test("an export with deleted fields is imported without them, and with the new field", async () => {
  const dataDir = newDirectory();
  const file = fixturePath("deleted-fields/agents.jsonl");
  await commandLine(dataDir, `import '${file}' --kinds '${kinds}'`);
  await using mesh = await startNamed({ kinds, dataDir });
  expect(await mesh.get("shop", "plain").read()).toEqual([{ ...dropped, points: 0 }, 0]);
});

test("a record of an earlier format that lacks a field is kept until migrate decides", async () => {
  const options = { dataDir: copyOfData("recent-results"), maxActive: 600, workers: 1 };
  const tallyWith = (more) =>
    kindsModule(`export const tally = defineKind({
      state: () => ({ sum: 0, lines: [], points: 0 }),
      actions: { earn: (ctx) => [ctx.state.sum, (ctx.state.points += 5)] },
      ${more}
    });`);
  {
    await using mesh = await startNamed({
      ...options,
      kinds: tallyWith("index: ({ sum }) => ({ sum }),"),
    });
    expect(await mesh.all("tally", { where: { sum: 30 } }).earn()).not.toMatchObject({
      selected: 0,
    });
    await expect(mesh.get("tally", "plain").earn()).rejects.toMatchObject({
      code: "MESH_STATE_UNREADABLE",
      message: expect.stringMatching(/lacks points.*migrate/),
    });
  }
  const migrating = tallyWith("version: 2, migrate: (old) => ({ ...old, points: 1 }),");
  await using mesh = await startNamed({ ...options, kinds: migrating });
  expect(await mesh.get("tally", "plain").earn()).toEqual([30, 6]);
});

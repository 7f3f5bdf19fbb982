// Records that have the results of clients' latest calls.
import { expect, test } from "vitest";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { startNamed } from "../support/named.ts";

test("records of formats 5 to 8 open, and answer a resent call from the journal and from the store", async () => {
  const options = {
    kinds: fixturePath("recent-results/kinds.mjs"),
    dataDir: copyOfData("recent-results"),
    maxActive: 600,
    workers: 1,
  };
  const expected = {
    plain: [30, 0, 0],
    rows: [30, 0, 3],
    large: [30, 200, 0],
    "large-rows": [30, 200, 3],
  };
  for (let start = 0; start < 2; start++) {
    await using mesh = await startNamed(options);
    for (const [key, contents] of Object.entries(expected)) {
      const add = (number) =>
        mesh.named.port.call(
          "tally",
          key,
          "add",
          [10],
          {},
          { ticket: { session: "a".repeat(24), number, settled: number - 1 } },
        );
      expect(await add(3)).toEqual({ sum: 30 });
      await expect(add(2)).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
      expect(await mesh.get("tally", key).read()).toEqual(contents);
    }
    await mesh.named.flush();
  }
});

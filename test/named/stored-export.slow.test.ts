// Users keep the files that `export` writes, so every later release must import them whole.

import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { expect, test } from "vitest";
import { everyValue } from "../fixtures/export/kinds.mjs";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";

const kinds = fileURLToPath(new URL("../fixtures/export/kinds.mjs", import.meta.url));
const file = fileURLToPath(new URL("../fixtures/export/agents.jsonl", import.meta.url));

/** Node's comparison also tells apart the classes, holes and `-0`. */
function expectEveryValue(values: Record<string, unknown>): void {
  const expected = everyValue();
  expect(Object.keys(values).sort()).toEqual(Object.keys(expected).sort());
  const differing = Object.keys(expected).filter(
    (type) => !isDeepStrictEqual(values[type], expected[type]),
  );
  expect(differing).toEqual([]);
  const [first, second] = values.twice as object[];
  expect(first).toBe(second);
}

test.each(["running", "stopped"])(
  "a stored export is imported whole into a %s mesh",
  async (condition) => {
    const dataDir = newDirectory();
    const running = condition === "running" ? await openMesh({ kinds, dataDir }) : undefined;
    const { stdout } = await commandLine(dataDir, `import '${file}' --kinds '${kinds}'`);
    expect(stdout).toContain("Imported 2 agents and 25 rows");
    const mesh = running ?? (await openMesh({ kinds, dataDir }));

    const { state, values, keys, schedule } = await mesh.get("holder", "full").contents();
    expectEveryValue(state.values);
    expectEveryValue(Object.fromEntries(values));
    expect(keys).toEqual(
      [Number.NEGATIVE_INFINITY, -1.5, 1, "", "1", "😀"].map((key) => [key, key]),
    );
    expect(schedule).toMatchObject([
      {
        id: 3,
        action: "ring",
        args: ["cron"],
        cron: "0 0 9 29 2 * 2096",
        timeZone: "Asia/Tokyo",
        dueMs: Date.UTC(2096, 1, 29),
      },
      { id: 1, action: "ring", dueMs: 4e12 },
      { id: 2, action: "ring", args: ["every"], everyMs: 3e12 },
    ]);
    expectEveryValue(schedule[1].args[0]);
    // The id 4 was that of a cancelled call.
    expect(await mesh.get("holder", "full").nextId()).toBe(5);
    const found: string[] = [];
    for await (const { key } of mesh.find("holder", { owner: "bob" })) found.push(key);
    expect(found).toEqual(['a:b "é"\n']);
  },
);

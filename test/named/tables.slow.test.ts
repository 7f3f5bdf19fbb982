import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { startNamed, temporaryDirectory, unloaded } from "../support/named.ts";

const kinds = new URL("../agents/table-kinds.mjs", import.meta.url);
/** In the order of a table. */
const KEYS = [
  -1e300,
  -2,
  -0.5,
  0,
  1,
  2,
  10,
  2 ** 53,
  "",
  "\0",
  "1",
  "a",
  "a\0",
  "ab",
  "é",
  "\uffff",
  "😀",
];

describe.each(["memory", "SQLite"])("tables in %s", (store) => {
  const start = (more = {}) =>
    startNamed({ kinds, ...(store === "SQLite" && { dataDir: temporaryDirectory() }), ...more });

  test("behave as an ordered map through rollbacks, saves and destruction", async () => {
    await using mesh = await start();
    const book = mesh.get("book", "a");
    const place = fc.nat(KEYS.length - 1);
    const command = fc.record({
      writes: fc.array(fc.tuple(place, fc.constantFrom(0, 1, 900)), { maxLength: 4 }),
      from: place,
      to: place,
      reverse: fc.boolean(),
      limit: fc.nat(8),
      fate: fc.nat(40),
    });
    let model = new Map();
    const commands = await fc.sample(command, { numRuns: 300 });
    for (const [i, { writes, from, to, reverse, limit, fate }] of commands.entries()) {
      const given = writes.map(([at, size]) =>
        size ? [KEYS[at], `${i}`.padEnd(size)] : [KEYS[at]],
      );
      const listed = book.write(
        given,
        { from: KEYS[from], to: KEYS[to], reverse, limit },
        fate > 35,
      );
      if (fate > 35) await expect(listed).rejects.toThrow("refused");
      else {
        for (const [key, value] of given) model.set(key, value);
        const rows = KEYS.slice(from, to)
          .map((key) => [key, model.get(key)])
          .filter(([, value]) => value);
        expect(await listed).toEqual((reverse ? rows.reverse() : rows).slice(0, limit));
      }
      if (fate === 0) await unloaded(mesh, "book:a");
      else if (fate === 1) {
        await Promise.all([book.destroy(), book.touch()]);
        model = new Map();
      } else if (fate < 10) await book.touch();
      expect(await book.get(KEYS[from])).toBe(model.get(KEYS[from]));
    }
  });

  test("take a burst of appends and a large transaction, and refuse what is over a limit", async () => {
    await using mesh = await start();
    const book = mesh.get("book", "a");
    await Promise.all(Array.from({ length: 2000 }, (_, i) => book.append(`line ${i}`.padEnd(100))));
    await book.fill(5000, 1000);
    await expect(book.fill(17, 2 ** 20)).rejects.toMatchObject({ code: "MESH_TABLE_LIMIT" });
    expect(await book.sizes()).toEqual([7000, 7000]);
    await unloaded(mesh, "book:a");
    await book.append(Uint8Array.of(1, 2));
    await book.scribble(7001);
    expect(await book.get(7001)).toEqual(Uint8Array.of(1, 2));
    expect(await book.sizes()).toEqual([7001, 7001]);
    for (const key of [Number.NaN, null, {}, "x".repeat(1025)])
      await expect(book.get(key)).rejects.toThrow("tables.rows: key");
    await expect(book.list({ start: 1 })).rejects.toThrow("from, to, reverse, limit");
  });
});

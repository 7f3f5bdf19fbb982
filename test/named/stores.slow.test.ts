import { copyFileSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { MemoryStore } from "../../features/named/stores/memory-store.ts";
import { openSqliteStore } from "../../features/named/stores/sqlite-store.ts";
import { recordsOf, storeContract, stored } from "../support/store-contract.ts";

const root = mkdtempSync(join(tmpdir(), "mesh-stores-"));
let files = 0;
const newPath = () => join(root, `${files++}.sqlite`);
afterAll(() => rmSync(root, { recursive: true }));

describe("the memory store", () => storeContract(async () => new MemoryStore()));

describe("the SQLite store", () => {
  storeContract(() => openSqliteStore(newPath()));

  test("keeps its agents in a private file", async () => {
    const path = newPath();
    const first = await openSqliteStore(path);
    await Promise.all([first.save([stored("a:1", 1, "kept")]), first.close()]);
    await expect(first.counts()).rejects.toMatchObject({ code: "MESH_STORE" });
    const second = await openSqliteStore(path);
    expect(await recordsOf(second, "a:1")).toEqual(["kept"]);
    await second.close();
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  const MIB = 2 ** 20;
  const names = Array.from({ length: 40 }, (_, i) => `large:${i}`);
  const fill = (store) => store.save(names.map((name) => stored(name, 1, "x".repeat(MIB))));
  const destroy = (store, some) =>
    store.save(some.map((name) => ({ ...stored(name, 2, ""), record: undefined })));

  test("gives back the space of destroyed agents: much soon, the rest when it closes", async () => {
    const path = newPath();
    const store = await openSqliteStore(path);
    await fill(store);
    await store.save([stored("a:1", 1, "kept")]);
    await destroy(store, names.slice(5));
    const size = () => statSync(path).size + statSync(`${path}-wal`).size;
    await expect.poll(size, { timeout: 30_000 }).toBeLessThan(6 * MIB);
    await destroy(store, names);
    expect(await recordsOf(store, "a:1")).toEqual(["kept"]);
    await store.close();
    expect(statSync(path).size).toBeLessThan(MIB);
  });

  test("shrinks a file of an earlier release when it opens", async () => {
    const path = newPath();
    copyFileSync(new URL("../fixtures/device-keys/agents.sqlite", import.meta.url), path);
    const first = await openSqliteStore(path);
    const counts = await first.counts();
    await fill(first);
    await destroy(first, names);
    await first.close();
    const second = await openSqliteStore(path);
    expect(statSync(path).size).toBeLessThan(MIB);
    expect(await second.counts()).toEqual(counts);
    await second.close();
  });

  test("refuses a damaged file, and leaves it as it is", async () => {
    const path = newPath();
    const damage = "not a database ".repeat(100);
    writeFileSync(path, damage);
    await expect(openSqliteStore(path)).rejects.toThrow(path);
    expect(readFileSync(path, "utf8")).toBe(damage);
  });
});

// Replacing an agent by an import, and agents with large rows.
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { Catalog } from "../../features/named/catalog.ts";
import { StateCodec } from "../../features/named/state/state-codec.ts";
import { MemoryStore } from "../../features/named/stores/memory-store.ts";
import { stoppedPorts } from "../../features/named/transfer/stopped-ports.ts";
import { agentTransfer } from "../../features/named/transfer/transfer.ts";
import { commandLine } from "../support/embedded.ts";
import { kindsModule, startNamed, temporaryDirectory } from "../support/named.ts";

const kinds = new URL("../agents/erasure-kinds.mjs", import.meta.url);

/** The lines of an agent whose rows begin with the first letter of its owner. */
function album(owner: string, rows: readonly number[], rowBytes: number): object[] {
  const agent = { kind: "account", key: "a" };
  const value = owner[0].repeat(rowBytes);
  return [
    { ...agent, state: { owner } },
    ...rows.map((row) => ({ ...agent, table: "files", row, value })),
  ];
}

/** What `summary` would say of the exported agent. */
async function summaryOf(lines: AsyncIterable<string>): Promise<string> {
  const parsed = [];
  for await (const line of lines) parsed.push(JSON.parse(line));
  const [agent, ...rows] = parsed;
  return `${agent?.state.owner ?? ""}: ${rows.map(({ row, value }) => row + value[0])}`;
}

const LARGE = album("new", [2, 3, 4], 2_900_000);

test.each([
  ["an agent", album("old", [1, 2], 1), "old: 1o,2o"],
  ["no agent", [], ": "],
])(
  "a large import over %s that ends after any commit leaves all of it or nothing",
  async (_, old, before) => {
    await using empty = await startNamed({ kinds, workers: 1 });
    const { cut } = await empty.liveCut();
    const [store, codec] = [new MemoryStore(), new StateCodec()];
    const catalog = async () => new Catalog(await import(kinds.href), codec);
    const transfer = agentTransfer(await stoppedPorts({ store, codec, catalog, journaled: [] }));
    await transfer.import(old);
    const [save, outcomes] = [store.save.bind(store), new Set()];
    store.save = async (agents) => {
      await save(agents);
      await using mesh = await startNamed({
        kinds,
        workers: 1,
        from: { ...cut, stored: await store.dump() },
      });
      const exported = await summaryOf(mesh.named.export());
      expect(await mesh.get("account", "a").summary()).toBe(exported);
      expect(await summaryOf(mesh.named.export())).toBe(exported);
      const [{ bytes }] = await mesh.named.store.sizes("account", undefined, 1);
      expect(bytes).toBeLessThan(exported === before ? 1000 : 8_800_000);
      outcomes.add(exported);
      return [];
    };
    await transfer.import(LARGE, { replace: true });
    expect([...outcomes]).toEqual([before, "new: 2n,3n,4n"]);
  },
);

test("no read sees a part of a large import", async () => {
  await using mesh = await startNamed({ kinds, dataDir: temporaryDirectory() });
  await mesh.named.import(album("old", [1, 2], 1));
  const read = () => mesh.get("account", "a").summary();
  const seen = new Set([await read()]);
  let isDone = false;
  const importing = mesh.named.import(LARGE, { replace: true }).finally(() => (isDone = true));
  while (!isDone) seen.add(await read());
  expect(await importing).toMatchObject({ replaced: 1 });
  expect([...seen.add(await read())]).toEqual(["old: 1o,2o", "new: 2n,3n,4n"]);
});

test.each(["running", "stopped"])(
  "in a %s app, a migration is no change that refuses a repair",
  async (how) => {
    const dataDir = temporaryDirectory();
    const first = await startNamed({ kinds, dataDir });
    const lines = {};
    for (const key of ["untouched", "read", "changed", "changedBefore"]) {
      await first.get("account", key).set({ owner: "typo" });
      lines[key] = (await commandLine(dataDir, `export account:${key}`)).stdout.replace(
        "typo",
        "ada",
      );
    }
    await first.get("account", "changedBefore").set({ owner: "bob" });
    await first.stop();
    const next = kindsModule(`import { accountWith } from "${kinds}";
    export const account = accountWith({ version: 2, migrate: (old) => ({ ...old, tags: [] }) });`);
    await using mesh = await startNamed({ kinds: next, dataDir });
    await mesh.get("account", "read").summary();
    await mesh.get("account", "changed").set({ owner: "bob" });
    if (how === "stopped") await mesh.stop();
    const repair = (key: string) =>
      commandLine(dataDir, "import - --replace", { input: lines[key] });
    for (const key of ["untouched", "read"]) expect(await repair(key)).toMatchObject({ code: 0 });
    for (const key of Object.keys(lines))
      expect((await repair(key)).stderr).toContain("has changed");
  },
);

test("large files are stored once, and a table of them can be browsed", async () => {
  await using mesh = await startNamed({ kinds });
  for (let i = 0; i < 7; i++) await mesh.get("account", "a").put(i, new Uint8Array(10_000_000));
  const { entries } = await mesh.named.browse("account:a", { table: "files" });
  expect(entries.map(({ step }) => step)).toEqual([0, 1, 2, 3, 4, 5, 6]);
  const [{ bytes }] = await mesh.named.store.sizes("account", undefined, 1);
  expect(bytes).toBeLessThan(70_001_000);
});

test("an agent whose last commit was a large file keeps its state, schedule and rows", async () => {
  const dataDir = temporaryDirectory();
  const first = await startNamed({ kinds, dataDir });
  await first.get("account", "a").set({ owner: "ada" });
  await first.get("account", "a").later("scheduled");
  await first.get("account", "a").put(1, "x".repeat(2_000_000));
  await first.named.compact();
  await first.stop();
  const [line] = (await commandLine(dataDir, "export")).stdout.split("\n");
  expect(JSON.parse(line)).toMatchObject({
    state: { owner: "ada" },
    schedule: [{ args: ["scheduled"] }],
  });
  await using mesh = await startNamed({ kinds, dataDir });
  await mesh.get("account", "a").put(2, "y");
  expect(await mesh.get("account", "a").summary()).toBe("ada: 1x,2y");
});

test("the fixture of a restored directory opens, with its staged rows and its trimmed body", async () => {
  const dataDir = temporaryDirectory();
  cpSync(new URL("../fixtures/restored", import.meta.url), dataDir, { recursive: true });
  const frozen = join(dataDir, "frozen", readFileSync(join(dataDir, "restore.pending"), "utf8"));
  writeFileSync(frozen, gunzipSync(readFileSync(`${frozen}.gz`)));
  await using mesh = await startNamed({ kinds, dataDir });
  expect((await commandLine(dataDir, "inspect account:b")).stdout).toContain("bob");
  expect(await mesh.get("account", "a").summary()).toBe("new: 2n,3n,4n");
  expect(await mesh.get("account", "b").summary()).toBe("bob: 1x");
  expect(mesh.status().backups.last.path).toContain("/mnt/backups");
});

import { beforeEach, expect, test } from "vitest";
import type { SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import type { SectorLeases } from "../leases/sector-leases.ts";
import type { NodeBus } from "../transport/node-bus.ts";
import { JournalRegister } from "./journal-register.ts";
import { SharedConfigStore } from "./shared-config-store.ts";

let config: SharedConfigStore;
let writes: number;
/** Live nodes. Each node's incarnation equals its name. */
let alive: Set<string>;
/** Which node has inherited which log. */
let inherited: string[];

beforeEach(() => {
  writes = 0;
  const bus = { isStoreUp: true, write: async () => ({ ok: true, revision: ++writes }) };
  const nothing = async (): Promise<void> => {};
  config = new SharedConfigStore(bus as unknown as NodeBus, nothing, nothing);
  alive = new Set(["a", "b", "c"]);
  inherited = [];
});

/**
 * The register of the named node, whose log names start with that name. `takes` gives the result of inheriting a log.
 */
function registerOf(name: string, takes = async (): Promise<boolean> => true): JournalRegister {
  const isUp = (node: string, incarnation: string): boolean =>
    alive.has(node) && node === incarnation;
  return new JournalRegister({
    config,
    leases: { name, incarnation: name, validUntilMs: 1, isUp } as SectorLeases,
    clock: { nowMs: () => 0 },
    later: () => () => {},
    log: { debug() {}, info() {}, warn() {}, error() {} },
    owns: (log) => log.startsWith(name),
    inherit: (log) => {
      inherited.push(`${name}: ${log}`);
      return takes();
    },
  });
}

async function poll(...registers: JournalRegister[]): Promise<SharedConfig["journals"]> {
  for (const register of registers) {
    register.poll();
    await new Promise((resolve) => setImmediate(resolve));
  }
  return config.current.journals;
}

test("a lost node's log has one successor, and is unregistered once the successor has it", async () => {
  const [a, b, c] = ["a", "b", "c"].map((name) => registerOf(name));
  await a.enter("a-1");
  await poll(b, c);
  expect([inherited, a.isInherited("a-1")]).toEqual([[], false]);
  alive.delete("a");
  expect(await poll(b, c)).toEqual({});
  expect([inherited, a.isInherited("a-1")]).toEqual([["b: a-1"], true]);
});

test.each([
  ["is lost before it has it", () => new Promise<boolean>(() => alive.delete("b"))],
  ["cannot write", async () => false],
])("a successor that %s is replaced by another", async (_, takes) => {
  await registerOf("a").enter("a-1");
  alive.delete("a");
  expect(await poll(registerOf("b", takes), registerOf("c"))).toEqual({});
  expect(inherited).toEqual(["b: a-1", "c: a-1"]);
});

test("a journal's next log replaces the previous one", async () => {
  const a = registerOf("a");
  await a.enter("a-1");
  await a.enter("a-2");
  expect(Object.keys(config.current.journals ?? {})).toEqual(["a-2"]);
  await a.leave("a-2");
  expect(config.current.journals).toEqual({});
});

test("a node that never registered writes no shared config when it leaves", async () => {
  await registerOf("a").leave("a-1");
  expect(writes).toBe(0);
});

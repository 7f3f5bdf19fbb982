import { beforeEach, expect, test } from "vitest";
import type { SharedConfig } from "../../api/mesh/node-api.ts";
import type { SectorLeases } from "../leases/sector-leases.ts";
import type { NodeBus } from "../transport/node-bus.ts";
import { JournalRegister } from "./journal-register.ts";
import { SharedConfigStore } from "./shared-config-store.ts";

let config: SharedConfigStore;
let writes: number;
/** Nodes that live, each in the incarnation of its name. */
let alive: Set<string>;
/** Who has inherited which log. */
let inherited: string[];

beforeEach(() => {
  writes = 0;
  const bus = { connected: true, write: async () => ({ ok: true, revision: ++writes }) };
  const nothing = async (): Promise<void> => {};
  config = new SharedConfigStore(bus as unknown as NodeBus, nothing, nothing);
  alive = new Set(["a", "b", "c"]);
  inherited = [];
});

/** Of the node of this name, whose logs begin with that; `takes` is how its inheriting ends. */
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

test("the log of a lost node has one heir, and is struck out when that has it", async () => {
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
])("an heir that %s is followed by another", async (_, takes) => {
  await registerOf("a").enter("a-1");
  alive.delete("a");
  expect(await poll(registerOf("b", takes), registerOf("c"))).toEqual({});
  expect(inherited).toEqual(["b: a-1", "c: a-1"]);
});

test("the next log of a journal takes the place of the last", async () => {
  const a = registerOf("a");
  await a.enter("a-1");
  await a.enter("a-2");
  expect(Object.keys(config.current.journals ?? {})).toEqual(["a-2"]);
  await a.leave("a-2");
  expect(config.current.journals).toEqual({});
});

test("who was never in it writes no orders when it leaves", async () => {
  await registerOf("a").leave("a-1");
  expect(writes).toBe(0);
});

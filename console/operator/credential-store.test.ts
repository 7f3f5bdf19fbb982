import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { SharedRecord } from "../../base/api/mesh/node-api.ts";
import { codeOf } from "../../test/support/operator-world.ts";
import { Authorizer } from "./authorizer.ts";

const NOW_MS = Date.parse("2026-11-25T12:00:00Z");
const clocks = { nowMs: () => NOW_MS, wallMs: () => NOW_MS };
const VISIT = { party: { id: "localhost", origins: [] }, from: "127.0.0.1" };

function keyOf(id: string) {
  const unused = { aaguid: "", transports: [], isSynced: false };
  return { id, publicKey: "key", counter: 0, enrolledMs: NOW_MS - 1, ...unused };
}

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "mesh-operators-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

/** A shared store, and a function that starts a node's authorizer on it. */
function newMesh() {
  const listeners: (() => void)[] = [];
  const warnings: string[] = [];
  const store = {
    value: undefined as unknown,
    isDown: false,
    async rewrite(rewrite: (value: unknown) => unknown) {
      const next = rewrite(store.value);
      if (next === undefined) return;
      if (store.isDown) throw new MeshError("MESH_NODES_APART", "no database answers");
      store.value = next;
      for (const listener of listeners) listener();
    },
    onChange: (listener: () => void) => void listeners.push(listener),
  } satisfies SharedRecord & { isDown: boolean };
  async function start(dataDir = newDirectory()) {
    const authorizer = new Authorizer({ dataDir, hasNodes: true, ...clocks });
    await authorizer.credentials.share(store, (text) => warnings.push(text));
    return authorizer.logins;
  }
  return { store, warnings, start };
}

/** The data directory of a single node with these admins. */
async function directoryWith(...names: string[]): Promise<string> {
  const dataDir = newDirectory();
  const { operators } = new Authorizer({ dataDir }).logins;
  for (const name of names) await operators.enrol(name, "admin", keyOf(dataDir + name));
  return dataDir;
}

const namesOf = ({ operators }: Authorizer["logins"]) => operators.list.map(({ name }) => name);

test("a removal ends sessions on other nodes, and neither a copy nor a later import undoes it", async () => {
  const { start } = newMesh();
  const [dataDir, stale] = [await directoryWith("alice", "bob"), newDirectory()];
  const [one, two] = [await start(dataDir), await start()];
  cpSync(dataDir, stale, { recursive: true });
  two.sessions.begin({ who: "alice", role: "admin", way: "authenticator", from: "" }, NOW_MS);
  await one.remove("alice");
  expect(two.sessions.list(NOW_MS)).toEqual([]);
  expect(namesOf(await start(stale))).toEqual(["bob"]);
  expect(namesOf(await start(await directoryWith("alice", "carol")))).toEqual(["bob", "carol"]);
  // As after a return to a single node.
  expect(namesOf(new Authorizer({ dataDir }).logins)).toEqual(["bob", "carol"]);
});

test("an import changes no role", async () => {
  const { start, warnings } = newMesh();
  await (await start()).operators.enrol("alice", "observe", keyOf("first"));
  const { operators } = await start(await directoryWith("alice"));
  expect(operators.list).toMatchObject([{ role: "observe", authenticators: [{ id: "first" }] }]);
  expect(warnings).toEqual([expect.stringContaining("alice were not imported")]);
});

test("the token is no admin before a node has read the shared store", async () => {
  const authorizer = new Authorizer({ hasNodes: true });
  expect(authorizer.tokenRole).toBe("observe");
  await authorizer.credentials.share(newMesh().store, () => {});
  expect(authorizer.tokenRole).toBe("admin");
});

test("during an outage, the files apply and counters advance, but a removal fails", async () => {
  const { start, store } = newMesh();
  store.isDown = true;
  const logins = await start(await directoryWith("alice"));
  const [{ id }] = logins.operators.list[0].authenticators;
  await logins.operators.used(id, 7);
  expect(logins.operators.holder(id)?.authenticator.counter).toBe(7);
  await expect(logins.remove("alice")).rejects.toMatchObject({ code: "MESH_NODES_APART" });
  store.isDown = false;
  await logins.operators.used(id, 8);
  expect((await start()).operators.holder(id)?.authenticator.counter).toBe(8);
});

test("a break-glass code works once in the whole mesh, and a cleared secret is not imported again", async () => {
  const { start } = newMesh();
  const [one, two] = [await start(), await start()];
  const { passphrase, uri } = await one.setBreakGlass();
  await two.breakIn(passphrase, codeOf(uri, NOW_MS), VISIT);
  await expect(one.breakIn(passphrase, codeOf(uri, NOW_MS), VISIT)).rejects.toThrow(/already used/);
  await one.clearBreakGlass();
  expect(two.sessions.list(NOW_MS)).toEqual([]);
  const dataDir = newDirectory();
  await new Authorizer({ dataDir }).logins.setBreakGlass();
  expect((await start(dataDir)).breakGlass.isSet).toBe(false);
});

test("opens the stored shared record, and a node's copy of it", async () => {
  const fixtures = new URL("../../test/fixtures/operators/", import.meta.url);
  const { start, store } = newMesh();
  store.value = JSON.parse(readFileSync(new URL("shared-1.json", fixtures), "utf8"));
  const [own, copy] = ["own", "copy"].map((name) => {
    const dataDir = newDirectory();
    cpSync(new URL(name, fixtures), join(dataDir, "operators"), { recursive: true });
    return dataDir;
  });
  for (const logins of [await start(), await start(own), await newMesh().start(copy)]) {
    expect(namesOf(logins)).toEqual(["alice"]);
    expect(logins.breakGlass.isSet).toBe(true);
  }
});

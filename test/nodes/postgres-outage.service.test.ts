// The store is killed under a running mesh. Everything reported as recorded is there when the store returns.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, beforeAll } from "vitest";
import { readStore, type StorePlan } from "../../base/platform/databases/store-plan.ts";
import { TierCertificates } from "../../base/trust/keys/tier-certificates.ts";
import { Authorizer } from "../../console/operator/authorizer.ts";
import { healthOf } from "../../console/reports/health.ts";
import { metricsOf } from "../../console/reports/metrics.ts";
import type { Mesh } from "../../index.ts";
import { PostgresLog } from "../../supervisors/conflicts/store/postgres-log.ts";
import { CONFLICTING, killStore } from "../proofs/store-kills.ts";
import { createMesh, printedSeed, randomOf, startMesh, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql");

/** The number of kills. Set `STORE_KILLS=50` for a longer run than CI has time for. */
const KILLS = Number(process.env.STORE_KILLS ?? 2);
const AGENT = "sector-1/cluster-1/agent-1";

const root = mkdtempSync(join(tmpdir(), "mesh-outage-"));
let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
}, 60_000);
afterAll(async () => {
  await server?.stop();
  rmSync(root, { recursive: true, force: true });
});

function startWith(node: string): Promise<Mesh> {
  return startMesh("conflict-reporting", {
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 3 },
    workers: 1,
    dataDir: join(root, node),
    store: { url: server.url(), password: OWNER_PASSWORD, node },
  });
}

test(`over ${KILLS} kills of PostgreSQL nothing recorded is lost, and the mesh reports the store's health`, async () => {
  const seed = printedSeed();
  const mesh = await startWith("alone");
  const store = () => mesh.status().store;
  const whileAway = async (): Promise<void> => {
    assert.include(store()?.trouble?.error, "store postgres://mesh_owner:***@");
    assert.notInclude(JSON.stringify(mesh.status()), OWNER_PASSWORD);
    const { lines } = await healthOf(mesh, mesh.status().store?.trouble?.sinceMs ?? 0);
    const grades = lines.filter(({ name }) => /^(store|unresolved)/.test(name));
    assert.deepEqual(
      grades.map(({ grade }) => grade),
      ["critical", "critical"],
    );
    assert.match(metricsOf(mesh), /^mesh_store_reachable 0$/m);
    const error = await mesh.conflicts.list().then(
      () => undefined,
      (reason) => reason,
    );
    assert.equal(error?.code, "MESH_STORE");
  };
  const random = randomOf(seed);
  const counted = await killStore(mesh, server, AGENT, { kills: KILLS, random, whileAway });
  assert.deepInclude(counted, { missing: 0, faults: [] });
  assert.match(metricsOf(mesh), /^mesh_store_reachable 1$/m);
  await mesh.stop();
}, 120_000);

test("two meshes share a store: each resolves its own conflicts, both list all, and each comes back", async () => {
  const [a, b] = await Promise.all([startWith("a"), startWith("b")]);
  const heard = async (mesh: Mesh, by: Mesh): Promise<string> => {
    const known = new Promise<string>((resolve) =>
      mesh.conflicts.on("recorded", ({ conflictId }) => resolve(conflictId)),
    );
    mesh.tell(AGENT, { do: "conflict", detail: { ...CONFLICTING, type: "HASH_MISMATCH" } });
    const id = await known;
    assert.isDefined(await by.conflicts.get(id));
    return id;
  };
  const ofA = await heard(a, b);
  const ofB = await heard(b, a);
  assert.equal((await b.conflicts.get(ofA))?.elsewhere, "a");
  assert.isUndefined((await b.conflicts.get(ofB))?.elsewhere);
  // Agents are asked only in the mesh that recorded the conflict. An operator's decision is valid from either mesh.
  const refused = await b.conflicts.resolve(ofA).catch((error) => error);
  assert.equal(refused.code, "MESH_OTHER_NODE");
  await b.conflicts.resolve(ofA, { outcome: "looked at by hand" });
  assert.equal((await a.conflicts.get(ofA))?.state, "resolved");
  // Operation results of both meshes are reported too, even by a mesh that started later.
  const [{ operationId }] = await Promise.all([
    a.scatterGather({ payload: { do: "state" } }),
    b.broadcast({ do: "state" }),
  ]);
  await Promise.all([a.conflicts.settled(), b.conflicts.settled()]);
  const told = await b.traces.history();
  assert.sameMembers(
    told.map(({ elsewhere = "b" }) => elsewhere),
    ["a", "b"],
  );
  const [ofOther] = told.filter(({ elsewhere }) => elsewhere === "a");
  assert.deepInclude(ofOther, { operationId, end: "reported", selected: 3, ready: 3 });
  assert.isTrue((await a.conflicts.verify()).ok);
  // So are operator actions.
  for (const [mesh, who] of [
    [a, "alice"],
    [b, "bob"],
  ] as const) {
    const authorizer = new Authorizer();
    authorizer.access("login", who, {});
    authorizer.shareWith(mesh.audits);
    await until("its entry", async () => (await mesh.audits?.list(9, true))?.length === 1);
  }
  const done = (await a.audits?.list(9)) ?? [];
  assert.sameDeepMembers(
    done.map(({ entry, elsewhere }) => [(entry as { who: string }).who, elsewhere]),
    [
      ["alice", undefined],
      ["bob", "b"],
    ],
  );
  await Promise.all([a.stop(), b.stop()]);
  const again = await startWith("a");
  assert.equal(again.status().store?.node, "a");
  assert.lengthOf(await again.traces.history(1), 1);
  assert.lengthOf(await again.traces.history(), 2);
  assert.isTrue((await again.conflicts.verify()).ok);
  await again.stop();
}, 60_000);

test("the store can be read without a running mesh", async () => {
  const env = { MESH_STORE: server.url(), MESH_STORE_PASSWORD: OWNER_PASSWORD };
  const read = async (...words: string[]): Promise<Record<string, unknown>> => {
    const person = new Person({ cwd: root, env });
    const code = await person.run(...words, "--json", "--data", join(root, "no"));
    assert.equal(code, 0, person.talk);
    return JSON.parse(person.out);
  };
  const { verification } = (await read("conflicts", "verify")) as {
    verification: Record<string, unknown>;
  };
  assert.isTrue(verification.ok);
  assert.isNotEmpty(verification.chains as unknown[]);
  assert.lengthOf((await read("history")).operations as unknown[], 2);
  const { entries } = await read("audit", "--shared", "--who", "bob");
  assert.deepInclude((entries as object[])[0], { what: "login", elsewhere: "b" });
  const { conflicts } = await read("conflicts", "list", "--limit", "3");
  assert.lengthOf(conflicts as unknown[], 3);
}, 30_000);

test("start fails and names the unavailable store, but never its password", async () => {
  const url = server.url().replace("mesh_owner", "mesh_owner:wrong-one");
  const person = new Person({ cwd: root, createMesh });
  const size = "--sectors 1 --clusters 1 --agents 3 --workers 1 --no-repl --log silent".split(" ");
  const code = await person.run("start", ...size, "--data", join(root, "cli"), "--store", url);
  assert.notEqual(code, 0);
  assert.match(person.talk, /authentication failed/);
  assert.notInclude(person.talk + person.out, "wrong-one");
});

test("a store that requires certificates accepts only those issued by its CA", async () => {
  const certs = async (name: string): Promise<string> => {
    const store = new TierCertificates(join(root, name), {});
    const [days, hosts] = [30, ["localhost", "127.0.0.1"]];
    await store.init([
      { name: "server", tier: "server", hosts, days },
      { name: "node-1", tier: "node", hosts: [], days },
    ]);
    return store.folder;
  };
  const [own, foreign] = await Promise.all([certs("own"), certs("foreign")]);
  server.requireCertificates(own);
  const opened = async (ca: string, mine?: string): Promise<string> => {
    const pair = mine === undefined ? "" : `&sslcert=${mine}/node-1.pem&sslkey=${mine}/node-1.pem`;
    const url = `${server.url()}?sslmode=verify-full&sslrootcert=${ca}/ca.pem${pair}`;
    const store = readStore({ url, password: OWNER_PASSWORD, node: "tls" }, {}) as StorePlan;
    return PostgresLog.open({ store, dataDir: undefined }).then(
      async (log) => {
        const { ok } = await log.verify();
        await log.close();
        return ok ? "in" : "in, and wrong";
      },
      (error) => error.message,
    );
  };
  await until("certificates", async () => (await opened(own, own)) === "in");
  assert.match(await opened(own), /requires a client certificate/);
  assert.match(await opened(own, foreign), /certificate|alert|connection broke/);
  assert.match(await opened(foreign, own), /self-signed|verify/);
  assert.match(await opened(join(root, "none"), own), /no such file .*none\/ca\.pem/);
  const url = `${server.url()}?sslmode=disable`;
  const plain = readStore({ url, password: OWNER_PASSWORD }, {}) as StorePlan;
  const error = await PostgresLog.open({ store: plain, dataDir: undefined }).catch((e) => e);
  assert.match(error.message, /pg_hba.conf rejected the connection: .*no encryption/);
}, 60_000);

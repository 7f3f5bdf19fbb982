import { X509Certificate } from "node:crypto";
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
} from "node:fs";
import Module from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, describe, test } from "vitest";
import { TierCertificates, type TierRequest } from "../../../base/trust/keys/tier-certificates.ts";
import { Person } from "../../../test/support/person.ts";

const root = mkdtempSync(join(tmpdir(), "mesh-certs-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

const SERVER: TierRequest = { name: "server", tier: "server", hosts: ["localhost"], days: 30 };
const NODE: TierRequest = { name: "node-1", tier: "node", hosts: [], days: 30 };

async function refusal(act: Promise<unknown>): Promise<string> {
  return act.then(
    () => "it got in",
    (error) => String(error.message ?? error),
  );
}

/** A directory with a certificate authority, a server certificate and a node certificate. */
async function made(name: string): Promise<TierCertificates> {
  const store = new TierCertificates(join(root, name), {});
  await store.init([SERVER, NODE]);
  return store;
}

test("a certificate states its subject and purpose and expires in a month; only the owner can read keys", async () => {
  const { folder } = await made("looked-at");
  const leaf = new X509Certificate(readFileSync(join(folder, "node-1.pem")));
  const server = new X509Certificate(readFileSync(join(folder, "server.pem")));
  const ca = new X509Certificate(readFileSync(join(folder, "ca.pem")));
  assert.isTrue(ca.ca);
  assert.isFalse(leaf.ca);
  assert.isTrue(leaf.verify(ca.publicKey));
  assert.equal(leaf.subjectAltName, "URI:spiffe://mesh-30k/node/node-1");
  assert.equal(server.subjectAltName, "DNS:localhost, URI:spiffe://mesh-30k/server/server");
  assert.deepEqual(leaf.keyUsage, ["1.3.6.1.5.5.7.3.2"]);
  assert.deepEqual(server.keyUsage, ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"]);
  const days = (Date.parse(leaf.validTo) - Date.parse(leaf.validFrom)) / 86_400_000;
  assert.closeTo(days, 30, 0.01);
  for (const name of readdirSync(folder))
    assert.equal(statSync(join(folder, name)).mode & 0o077, 0, name);
  assert.notInclude(readFileSync(join(folder, "ca.key.sealed"), "latin1"), "PRIVATE KEY");
});

test("only certificates that are due are renewed, and an unused authority is removed", async () => {
  const store = new TierCertificates(join(root, "due"), {});
  await store.init([SERVER, { ...NODE, days: 1 }]);
  assert.isEmpty(await store.rotate(undefined, undefined));
  await store.rotateAuthority();
  await store.rotateAuthority();
  // The second one never signed anything.
  assert.lengthOf(
    store.list().filter(({ tier }) => tier === "ca"),
    2,
  );
  const [{ fingerprint }] = store.list().filter(({ name }) => name === "node-1");
  assert.deepEqual(await store.rotate("node-1", undefined), ["node-1"]);
  const [after] = store.list().filter(({ name }) => name === "node-1");
  assert.notEqual(after.fingerprint, fingerprint);
  assert.closeTo(after.notAfterMs - after.notBeforeMs, 86_400_000 + 300_000, 2_000);
});

test("invalid input is rejected with the field, the value and what was expected", async () => {
  const store = await made("refusing");
  assert.match(await refusal(store.init([])), /has an authority already/);
  assert.match(await refusal(store.issue(NODE)), /node-1: has a certificate already/);
  assert.match(await refusal(store.issue({ ...NODE, name: "../x" })), /name: expected .*"\.\.\/x"/);
  assert.match(await refusal(store.issue({ ...NODE, name: "ca" })), /name: expected .*not ca/);
  assert.match(
    await refusal(store.issue({ ...NODE, name: "n", days: 0 })),
    /days: expected .*, got 0/,
  );
  assert.match(
    await refusal(store.issue({ ...SERVER, name: "s", hosts: ["a b"] })),
    /hosts: .*"a b"/,
  );
  assert.match(await refusal(store.issue({ ...SERVER, name: "s", hosts: [] })), /hosts: expected/);
  assert.match(
    await refusal(store.rotate("nobody", undefined)),
    /name: expected all, ca, .*node-1/,
  );
  const none = new TierCertificates(join(root, "empty"), {});
  assert.match(await refusal(none.issue(NODE)), /create one with certs init/);
  chmodSync(join(root, "refusing", "keys", "seal.key"), 0o644);
  assert.match(await refusal(store.issue({ ...NODE, name: "n" })), /expected mode 0600/);
});

test("without the certificate package, the error says what to install", async () => {
  const hidden = Module as unknown as { _load(name: string, ...more: unknown[]): unknown };
  const load = hidden._load;
  hidden._load = function (name, ...more) {
    if (name === "@peculiar/x509") throw new Error(`Cannot find module '${name}'`);
    return load.call(this, name, ...more);
  };
  try {
    const store = new TierCertificates(join(root, "absent"), {});
    assert.match(await refusal(store.init([NODE])), /npm install @peculiar\/x509/);
  } finally {
    hidden._load = load;
  }
});

describe("certs without a running mesh", () => {
  const dataDir = join(root, "said");
  const certs = async (...argv: string[]): Promise<{ code: number; out: string; talk: string }> => {
    const person = new Person({ cwd: root });
    const code = await person.run("certs", ...argv, "--data", dataDir);
    return { code, out: person.out, talk: person.talk };
  };

  test("certificates are created, listed, issued and renewed, with a dry run first", async () => {
    assert.match((await certs()).out, /^no certificates in .*certs: create them with certs init/);
    const dry = await certs("init", "--dry-run");
    assert.match(dry.out, /Would create ca, server, orchestrator, node-1 in .*nothing was done/);
    assert.isFalse(existsSync(dataDir));
    const init = await certs("init", "--hosts", "nats,127.0.0.1");
    assert.equal(init.code, 0, init.talk);
    assert.match(init.out, /Created ca, server, orchestrator, node-1 in /);
    assert.match((await certs("issue", "node-2")).out, /Created node-2/);
    assert.match((await certs("rotate")).out, /No certificate is due for renewal/);
    assert.match((await certs("rotate", "node-2", "--dry-run")).out, /Would renew node-2/);
    assert.match((await certs("rotate", "node-2")).out, /Renewed node-2/);
    const { out } = await certs("list", "--json");
    const { certificates } = JSON.parse(out) as { certificates: Record<string, unknown>[] };
    assert.deepEqual(
      certificates.map(({ name, tier, hosts, state }) => [name, tier, hosts, state]),
      [
        ["ca", "ca", [], "valid"],
        ["node-1", "node", [], "valid"],
        ["node-2", "node", [], "valid"],
        ["orchestrator", "orchestrator", [], "valid"],
        ["server", "server", ["nats", "127.0.0.1"], "valid"],
      ],
    );
    assert.match((await certs()).out, /^NAME +TIER +HOSTS/);
  });

  for (const [argv, why] of [
    [["issue"], /issue needs a <name>/],
    [["list", "x"], /list takes no <name>, got "x"/],
    [["rotate", "--tier", "node"], /--tier applies only to issue/],
    [["rotate", "--hosts", "a"], /--hosts applies only to init and issue/],
    [["rotate", "ca", "--days", "3"], /--days applies only to/],
    [["issue", "n", "--days", "1000"], /days: .*825/],
  ] as const) {
    test(`certs ${argv.join(" ")} is refused`, async () => {
      const { code, talk } = await certs(...argv);
      assert.equal(code, 2, talk);
      assert.match(talk, why);
    });
  }
});

import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, beforeAll, describe } from "vitest";
import { TierCertificates, type TierRequest } from "../../base/trust/keys/tier-certificates.ts";
import { testWith } from "../support/programs.ts";
import { pingServer, startTlsServer, type TlsServer } from "../support/tls-server.ts";

const test = testWith("nats-server");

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

/** Creates a directory with a CA, a server certificate and a node certificate. */
async function made(name: string): Promise<TierCertificates> {
  const store = new TierCertificates(join(root, name), {});
  await store.init([SERVER, NODE]);
  return store;
}

describe("with a real nats-server that verifies client certificates", () => {
  let mine: TierCertificates;
  let foreign: TierCertificates;
  let server: TlsServer;
  const file = (store: TierCertificates, name: string): string => join(store.folder, `${name}.pem`);

  beforeAll(async () => {
    [mine, foreign] = await Promise.all([made("mine"), made("foreign")]);
    server = await startTlsServer(mine.folder, root);
  });
  afterAll(() => server?.[Symbol.asyncDispose]());

  test("a node authenticates with its certificate", async () => {
    await pingServer(server.port, { own: file(mine, "node-1"), ca: file(mine, "ca") });
  });

  test("versions older than TLS 1.3 are refused", async () => {
    const shown = { own: file(mine, "node-1"), ca: file(mine, "ca"), newest: "TLSv1.2" } as const;
    assert.match(await refusal(pingServer(server.port, shown)), /handshake failure|alert|version/);
  });

  test("a missing, foreign or self-signed certificate is rejected", async () => {
    const ca = file(mine, "ca");
    assert.notEqual(await refusal(pingServer(server.port, { ca })), "it got in");
    const own = file(foreign, "node-1");
    assert.notEqual(await refusal(pingServer(server.port, { own, ca })), "it got in");
  });

  test("a node rejects a server with a foreign certificate or a different name", async () => {
    const own = file(mine, "node-1");
    const other = await refusal(pingServer(server.port, { own, ca: file(foreign, "ca") }));
    assert.match(other, /unable to verify|self-signed|signature/);
    const wrong = pingServer(server.port, { own, ca: file(mine, "ca"), host: "elsewhere" });
    assert.match(await refusal(wrong), /does not match/);
  });

  test("renewed and previous certificates are both valid, also across a CA rotation", async () => {
    const ca = file(mine, "ca");
    const old = join(root, "old-node.pem");
    copyFileSync(file(mine, "node-1"), old);
    await mine.rotate("all", undefined);
    await server.reload();
    for (const own of [old, file(mine, "node-1")]) await pingServer(server.port, { own, ca });
    const before = join(root, "old-ca.pem");
    copyFileSync(ca, before);
    await mine.rotateAuthority();
    // The server gets the new files first: it trusts both CAs, and presents a certificate that both trust.
    await server.reload();
    await pingServer(server.port, { own: old, ca: before });
    await mine.rotate("all", undefined);
    // A node that already has the new certificate, against a server that has not reloaded yet.
    await pingServer(server.port, { own: file(mine, "node-1"), ca });
    await server.reload();
    for (const own of [old, file(mine, "node-1")]) await pingServer(server.port, { own, ca });
    assert.match(
      await refusal(pingServer(server.port, { own: old, ca: before })),
      /verify|self-signed/,
    );
  });
});

import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, beforeAll, describe, test } from "vitest";
import {
  issueCertificate,
  type KeyPair,
  makeAuthority,
} from "../../base/trust/keys/x509-issuer.ts";
import { type Attestation, SoftwareAuthenticator } from "../../test/support/authenticator.ts";
import { loadAllowlist } from "./authenticator-allowlist.ts";
import { creationOptions, verifyCreation } from "./webauthn.ts";

const AAGUID = "2fc0579f-8113-47ea-b116-bb5a8db9202a";
const aaguid = AAGUID.replaceAll("-", "");
const ORIGIN = "http://localhost:7300";
const PARTY = { id: "localhost", origins: [ORIGIN] };
const folder = mkdtempSync(join(tmpdir(), "mesh-makes-"));
const roots = join(folder, "makers.pem");
afterAll(() => rmSync(folder, { recursive: true }));

const lifetime = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 };
let maker: KeyPair;
let stranger: KeyPair;
beforeAll(async () => {
  [maker, stranger] = [
    await makeAuthority("Maker", lifetime),
    await makeAuthority("Maker", lifetime),
  ];
  writeFileSync(roots, maker.certificate);
});

/** The options for creating an authenticator. */
async function certified(authority: KeyPair): Promise<Attestation> {
  const name = "Key 5, OU=Authenticator Attestation, O=Maker, C=SE";
  const subject = { name, uri: "urn:key", hosts: [], isServer: false, ...lifetime };
  const { certificate, key } = await issueCertificate(authority, subject);
  return { aaguid, certificate: new X509Certificate(certificate).raw, key: createPrivateKey(key) };
}

/** The makes of an enrolled authenticator, or the reason it was refused. */
async function enrolled(
  attestation: Attestation | undefined,
  allowlist: ReturnType<typeof loadAllowlist>,
): Promise<string> {
  const challenge = Buffer.from("a challenge of some bytes").toString("base64url");
  const options = await creationOptions(PARTY, "alice", [], challenge, allowlist);
  const answer = new SoftwareAuthenticator(ORIGIN, attestation).create(options);
  return verifyCreation(PARTY, answer, challenge, 0, allowlist).then(
    (authenticator) => authenticator.aaguid,
    (error: Error) => error.message,
  );
}

describe("an authenticator is enrolled", () => {
  test("with any make when none is required", async () => {
    assert.match(await enrolled(undefined, undefined), /^0{8}-/);
    assert.equal(await enrolled({ aaguid }, undefined), AAGUID);
  });

  test("only if its make is listed", async () => {
    const listed = loadAllowlist([AAGUID.toUpperCase()], undefined);
    assert.equal(await enrolled({ aaguid }, listed), AAGUID);
    assert.match(
      await enrolled(undefined, listed),
      /model .*0{12} is not in this mesh's allowlist/,
    );
  });

  test("only if it attests its make, when vendor certificates are configured", async () => {
    for (const allowlist of [loadAllowlist([AAGUID], roots), loadAllowlist(undefined, roots)]) {
      assert.equal(await enrolled(await certified(maker), allowlist), AAGUID);
      assert.match(await enrolled({ aaguid }, allowlist), /no vendor certificate/);
      assert.notEqual(await enrolled(await certified(stranger), allowlist), AAGUID);
    }
    assert.match(
      await enrolled(await certified(maker), loadAllowlist([AAGUID.replace("2", "3")], roots)),
      /not in this mesh's allowlist/,
    );
  });
});

test("an invalid make, and a file without certificates, are reported before anything starts", () => {
  assert.throws(() => loadAllowlist(["YubiKey 5"], undefined), /expected AAGUIDs such as/);
  const empty = join(folder, "empty.pem");
  writeFileSync(empty, "");
  assert.throws(() => loadAllowlist(undefined, empty), /expected certificates \(PEM\), got none/);
  assert.throws(() => loadAllowlist(undefined, join(folder, "no.pem")), /no such file/);
});

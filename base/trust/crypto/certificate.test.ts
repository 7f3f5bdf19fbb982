import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { assert, describe, test } from "vitest";
import {
  CERTIFICATE_BYTES,
  type CertificateBody,
  type CertificateKind,
  issueCertificate,
  keyIdOf,
  NO_THREAD,
  readCertificate,
} from "./certificate.ts";
import { type ChainFault, type ChainPolicy, checkChain, LIFETIME_MS } from "./certificate-chain.ts";
import {
  NOTHING_REVOKED,
  narrowerThan,
  readRevocations,
  revoke,
  revokedByRow,
  writeRevocations,
} from "./revocation.ts";
import { type Signer, seedSigner, verifierOf } from "./signatures.ts";

const NOW_MS = 1_800_000_000_000;
const HOUR_MS = 3_600_000;
const MESH = new Uint8Array(16).fill(7);
const signerOf = (name: string): Signer =>
  seedSigner(new Uint8Array(createHash("sha256").update(name).digest()));
const ROOT = signerOf("root");
const SECTOR = signerOf("sector");
const AGENT = signerOf("agent");
const SESSION = signerOf("session");
const ROWS = 0xffffffff;

type Body = Omit<CertificateBody, "issuerId">;

function body(kind: CertificateKind, key: Signer, changes: Partial<Body> = {}): Body {
  const session = kind === "session";
  return {
    kind,
    meshId: MESH,
    serial: 9,
    from: 0,
    to: ROWS,
    thread: session ? 3 : NO_THREAD,
    epoch: session ? 2 : 0,
    notBeforeMs: NOW_MS - 1_000,
    notAfterMs: NOW_MS + HOUR_MS - 1_000,
    publicKey: key.publicKey,
    ...changes,
  };
}

const root = issueCertificate(body("root", ROOT), ROOT);
const sector = issueCertificate(body("sector", SECTOR, { from: 300, to: 600 }), ROOT);
const agent = issueCertificate(body("agent", AGENT, { from: 312, to: 313 }), SECTOR);
const session = issueCertificate(body("session", SESSION, { from: 312, to: 313 }), AGENT);
const CHAIN: readonly Uint8Array[] = [root, sector, agent, session];

function check(
  chain: readonly Uint8Array[],
  changes: Partial<ChainPolicy> = {},
): ChainFault | "holds" {
  const policy: ChainPolicy = {
    meshId: MESH,
    rootKey: ROOT.publicKey,
    nowMs: NOW_MS,
    revoked: NOTHING_REVOKED,
    ...changes,
  };
  const outcome = checkChain(chain, policy);
  return typeof outcome === "string" ? outcome : "holds";
}

/** The chain with one link rewritten. */
function withLink(place: number, changes: Partial<Body>, issuer?: Signer): Uint8Array[] {
  const kinds: readonly CertificateKind[] = ["root", "sector", "agent", "session"];
  const keys = [ROOT, SECTOR, AGENT, SESSION];
  const rows = [{}, { from: 300, to: 600 }, { from: 312, to: 313 }, { from: 312, to: 313 }][place];
  const written = body(kinds[place], keys[place], { ...rows, ...changes });
  const chain = [...CHAIN];
  chain[place] = issueCertificate(written, issuer ?? keys[Math.max(0, place - 1)]);
  return chain;
}

describe("a certificate chain", () => {
  test("verifies from the root to the session, and returns the session's key", () => {
    assert.equal(check(CHAIN), "holds");
    assert.equal(check(CHAIN.slice(0, 1)), "holds");
    assert.equal(check(CHAIN.slice(0, 3)), "holds");
    const outcome = checkChain(CHAIN, {
      meshId: MESH,
      rootKey: ROOT.publicKey,
      nowMs: NOW_MS,
      revoked: NOTHING_REVOKED,
    });
    if (typeof outcome === "string") return assert.fail(outcome);
    const message = new Uint8Array(5);
    assert.isTrue(outcome.verifier.verify(message, SESSION.sign(message)));
    assert.equal(outcome.last.thread, 3);
  });

  test("reports a distinct code for each fault", () => {
    const revoked = revoke(NOTHING_REVOKED, { from: 300, to: 330, before: 10, atMs: NOW_MS });
    const conductor = issueCertificate(body("conductor", SECTOR), ROOT);
    const byConductor = issueCertificate(body("session", SESSION), SECTOR);
    const cases: readonly (readonly [ChainFault | "holds", ChainFault | "holds"])[] = [
      [check([]), "chain-length"],
      [check([...CHAIN, session]), "chain-length"],
      [check([root.subarray(1)]), "length"],
      [check(CHAIN, { meshId: new Uint8Array(16) }), "mesh"],
      [check([sector]), "issuer-kind"],
      [check([root, agent]), "issuer-kind"],
      [check([root, sector, session]), "issuer-kind"],
      [check([root, root]), "issuer-kind"],
      [check([root, conductor, byConductor]), "holds"],
      [check([root, conductor, agent]), "issuer-kind"],
      [check(withLink(2, { from: 600, to: 601 })), "rows"],
      [check(withLink(3, { from: 312, to: 314 })), "rows"],
      [check(withLink(3, { notAfterMs: NOW_MS + HOUR_MS })), "lifetime"],
      [check(withLink(3, { notBeforeMs: NOW_MS + 1 })), "not-yet"],
      [check(CHAIN, { nowMs: NOW_MS + HOUR_MS }), "expired"],
      [check(CHAIN, { revoked }), "revoked"],
      // Its session's serial number is counted for another row.
      [check(withLink(2, { serial: 10 }), { revoked }), "holds"],
      [check(CHAIN.slice(0, 2), { revoked }), "holds"],
      [check(CHAIN, { rootKey: SECTOR.publicKey }), "root"],
      [check(withLink(2, {}, AGENT)), "issuer"],
      [check(withLink(3, { publicKey: new Uint8Array(32) })), "weak-key"],
    ];
    for (const [found, expected] of cases) assert.equal(found, expected);
    const bent = Uint8Array.from(agent);
    bent[120] ^= 1;
    assert.equal(check([root, sector, bent, session]), "signature");
    assert.equal(LIFETIME_MS.agent, 30 * 24 * HOUR_MS);
  });

  test("rejects a different key that uses the issuer's id", () => {
    const claimed = issueCertificate(
      body("agent", AGENT, { from: 312, to: 313 }),
      AGENT,
      keyIdOf(SECTOR.publicKey),
    );
    assert.equal(check([root, sector, claimed]), "signature");
  });

  test("is rejected when any bit of any certificate is flipped", () => {
    const seed = Number(process.env.SEED ?? 1);
    for (const [place, honest] of CHAIN.entries()) {
      // Every bit of one certificate, and every 29th bit of the others, which use the same encoding.
      const stride = place === 2 ? 1 : 29;
      for (let bit = seed % stride; bit < CERTIFICATE_BYTES * 8; bit += stride) {
        const bent = Uint8Array.from(honest);
        bent[bit >>> 3] ^= 1 << (bit & 7);
        const chain = [...CHAIN];
        chain[place] = bent;
        assert.notEqual(check(chain), "holds", `bit ${bit} of certificate ${place}`);
      }
    }
  });

  test("bytes mutated at random are refused, and nothing throws", async () => {
    const seed = Number(process.env.SEED ?? 1);
    const mutation = fc.record({
      place: fc.nat(3),
      cut: fc.option(fc.nat(CERTIFICATE_BYTES + 40)),
      writes: fc.array(fc.tuple(fc.nat(CERTIFICATE_BYTES - 1), fc.nat(255)), { maxLength: 6 }),
    });
    const law = fc.property(mutation, ({ place, cut, writes }) => {
      const bent = new Uint8Array(cut ?? CERTIFICATE_BYTES);
      bent.set(CHAIN[place].subarray(0, bent.length));
      for (const [at, value] of writes) if (at < bent.length) bent[at] = value;
      const chain = [...CHAIN];
      chain[place] = bent;
      const whole = Buffer.compare(bent, CHAIN[place]) === 0;
      return (check(chain) === "holds") === whole;
    });
    await fc.assert(law, { seed, numRuns: 1_000 });
  });

  test("certificates round-trip, and have one canonical encoding", async () => {
    const seed = Number(process.env.SEED ?? 1);
    const bodies = fc.record({
      kind: fc.constantFrom<CertificateKind>("root", "sector", "conductor", "session"),
      serial: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
      from: fc.nat(0xfffffffe),
      more: fc.integer({ min: 1, max: 1_000 }),
      notBeforeMs: fc.nat(2 ** 50),
      lifeMs: fc.integer({ min: 1, max: 2 ** 40 }),
      thread: fc.nat(65_534),
      epoch: fc.integer({ min: 1, max: 0xffffffff }),
    });
    const law = fc.property(bodies, ({ more, lifeMs, ...given }) => {
      const written = body(given.kind, AGENT, {
        ...given,
        ...(given.kind !== "session" && { thread: NO_THREAD, epoch: 0 }),
        to: Math.min(ROWS, given.from + more),
        notAfterMs: given.notBeforeMs + lifeMs,
      });
      const bytes = issueCertificate(written, ROOT);
      const read = readCertificate(bytes);
      if (typeof read === "string") return false;
      const again = issueCertificate(read, ROOT);
      return Buffer.compare(bytes, again) === 0 && read.serial === written.serial;
    });
    await fc.assert(law, { seed, numRuns: 200 });
  });

  test("a field that does not fit is named when encoding", () => {
    const bad = (changes: Partial<Body>): (() => void) => {
      return () => issueCertificate(body("agent", AGENT, changes), ROOT);
    };
    assert.throws(bad({ serial: 0 }), /serial: expected a whole number from 1/);
    assert.throws(bad({ from: 5, to: 5 }), /to: expected a whole number from 6/);
    assert.throws(bad({ publicKey: new Uint8Array(3) }), /publicKey: expected 32 bytes, got 3/);
    assert.throws(bad({ from: 5, to: 6, thread: 1 }), /invalid for certificate kind agent/);
  });
});

describe("the revocation list", () => {
  test("round-trips, and is rejected when any bit is flipped", () => {
    let list = revoke(NOTHING_REVOKED, { from: 30, to: 60, before: 4, atMs: NOW_MS });
    list = revoke(list, { from: 0, to: 1, before: 9, atMs: NOW_MS + 1 });
    const verifier = verifierOf(ROOT.publicKey);
    if (verifier === undefined) return assert.fail("the root's key is weak");
    const bytes = writeRevocations(list, MESH, ROOT);
    assert.deepEqual(readRevocations(bytes, MESH, verifier), list);
    for (let bit = 0; bit < bytes.length * 8; bit += bit < 400 ? 1 : 5) {
      const bent = Uint8Array.from(bytes);
      bent[bit >>> 3] ^= 1 << (bit & 7);
      assert.isString(readRevocations(bent, MESH, verifier), `bit ${bit}`);
    }
    for (let length = 0; length < bytes.length; length++)
      assert.isString(readRevocations(bytes.subarray(0, length), MESH, verifier));
  });

  test("increments its number, keeps one entry per row range, and keeps narrower entries beside wider ones", () => {
    const part = { from: 30, to: 60, before: 4, atMs: NOW_MS };
    const whole = { from: 0, to: 90, before: 5, atMs: NOW_MS + 1 };
    const again = { ...whole, before: 6, atMs: NOW_MS + 2 };
    const list = [part, whole, again].reduce(revoke, NOTHING_REVOKED);
    assert.deepEqual(list, { number: 3, entries: [again, part] });
    assert.deepEqual(narrowerThan(whole, list).entries, [part]);
    assert.deepEqual(narrowerThan(part, list).entries, []);
    const before = revokedByRow(list, 100);
    assert.deepEqual([before[0], before[30], before[90]], [6, 6, 0]);
  });
});

import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { createTopology } from "../../coordination/topology/topology.ts";
import { systemClock } from "../../platform/clock.ts";
import { MeshTrust } from "../authority/mesh-trust.ts";
import { KeyStore } from "../keys/key-store.ts";
import { TokenChecks } from "./token-checks.ts";
import { TrustMemory } from "./trust-plan.ts";

const SHAPE = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 };
const HOLDER = "sector-1/cluster-1/agent-1";
const TOKEN_REQUEST = { to: HOLDER, capabilities: ["pay"], audience: "sector-2" };
const topology = createTopology({ ...SHAPE, spawnCapacity: 0 });
let nowMs: number;
let dataDir: string;
let store: KeyStore;
let trust: MeshTrust;
let checks: TokenChecks;

beforeAll(async () => {
  dataDir = mkdtempSync(join(tmpdir(), "mesh-tokens-"));
  store = await KeyStore.init(dataDir, SHAPE, {});
  nowMs = Math.ceil(systemClock.nowMs());
  trust = new MeshTrust({
    level: "all",
    topology,
    threads: 2,
    dataDir,
    openKeys: KeyStore.open,
    env: {},
    nowMs,
  });
  const memory = new TrustMemory(trust.plan.memory, 2, topology.rows);
  checks = new TokenChecks(trust.plan, memory);
});

afterAll(() => rmSync(dataDir, { recursive: true, force: true }));

test("a sender of forged tokens gets no more verifications, and other senders are unaffected", () => {
  const atMs = nowMs + 10;
  for (let i = 0; i < 32; i++) {
    const forged = trust.tokens.grant(TOKEN_REQUEST, nowMs);
    forged[forged.length - 1] ^= 1;
    expect(checks.check(forged, 1, atMs)).toBe("signature");
  }
  expect(checks.check(trust.tokens.grant(TOKEN_REQUEST, nowMs), 1, atMs)).toBe(
    "too many forged tokens",
  );
  expect(checks.check(trust.tokens.grant(TOKEN_REQUEST, nowMs), 0, atMs)).toMatchObject({
    holderRow: 0,
  });
});

test("repeatedly presenting expired or malformed tokens does not count as forgery", () => {
  const ended = trust.tokens.grant({ ...TOKEN_REQUEST, ttlMs: 1 }, nowMs);
  const atMs = nowMs + 10;
  for (let i = 0; i < 200; i++) {
    expect(checks.check(ended, 0, atMs)).toBe("expired");
    expect(checks.check(Uint8Array.of(i), 0, atMs)).toBe("length");
  }
  expect(checks.check(trust.tokens.grant(TOKEN_REQUEST, nowMs), 0, atMs)).toMatchObject({
    holderRow: 0,
  });
});

test("a token is delegated only for an agent of the requesting thread", () => {
  const tokenRequest = { to: "sector-2/cluster-1/agent-1", capabilities: ["pay"] };
  const request = {
    kind: "pass-on",
    holder: 0,
    token: trust.tokens.grant(TOKEN_REQUEST, nowMs),
    tokenRequest,
  } as const;
  expect(() => trust.tokens.delegateToken(request, () => false, nowMs)).toThrow(
    /one that this agent holds/,
  );
  expect(trust.tokens.delegateToken(request, (row) => row === 0, nowMs)).toBeInstanceOf(Uint8Array);
});

test("a node that has renewed its own copy of the keys delegates valid tokens, but no forged ones", async () => {
  const copy = mkdtempSync(join(tmpdir(), "mesh-tokens-copy-"));
  try {
    cpSync(dataDir, copy, { recursive: true });
    const other = new MeshTrust({
      level: "all",
      topology,
      threads: 2,
      dataDir: copy,
      openKeys: KeyStore.open,
      env: {},
      nowMs,
    });
    const first = { ...TOKEN_REQUEST, capabilities: ["pay", "look"] };
    const next = { to: "sector-2/cluster-1/agent-1", capabilities: ["pay"] };
    const given = [first, { ...first, audience: "all" }].map((tokenRequest) =>
      trust.tokens.grant(tokenRequest, nowMs),
    );
    const before = trust.tokens.narrow(given[0], { ...next, to: HOLDER }, nowMs);
    await KeyStore.open(copy, {}).renew({ from: 0, to: 4 }, () => {}, nowMs + 1);
    const laterMs = nowMs + 2;
    other.refresh(laterMs, () => {});
    for (const [token, from] of [
      [given[0], ["sector-2/cluster-1", HOLDER]],
      [given[1], ["root", HOLDER]],
      [before, ["sector-2/cluster-1", HOLDER, HOLDER]],
    ] as const) {
      const part = other.tokens.narrow(token, next, laterMs);
      expect(trust.tokens.read(part, laterMs)).toMatchObject({
        from,
        capabilities: ["pay"],
        holder: next.to,
      });
      const wider = other.tokens.narrow(token, { ...next, capabilities: ["mint"] }, laterMs);
      expect(trust.tokens.read(wider, laterMs).fault).toBe("widened");
      const forged = token.slice();
      forged[forged.length - 1] ^= 1;
      expect(() => other.tokens.narrow(forged, next, laterMs)).toThrow("token: signature");
    }
  } finally {
    rmSync(copy, { recursive: true });
  }
});

test("tokens held by a revoked agent or granted by a revoked sector stay invalid after they get new keys", async () => {
  const token = trust.tokens.grant(TOKEN_REQUEST, nowMs);
  expect(checks.check(token, 0, nowMs)).toMatchObject({ issuer: { kind: "sector" } });
  for (const [rows, fault] of [
    [{ from: 2, to: 4 }, "issuer: revoked"],
    [{ from: 0, to: 1 }, "revoked"],
  ] as const) {
    store.revoke(rows);
    trust.refresh(nowMs, () => {});
    expect(checks.check(token, 0, nowMs)).toBe(fault);
    if (fault === "revoked")
      expect(() => trust.tokens.grant(TOKEN_REQUEST, nowMs)).toThrow(/agent-1 are revoked/);
    await store.rotate(rows);
    const laterMs = Math.ceil(systemClock.nowMs());
    trust.refresh(laterMs, () => {});
    expect(checks.check(token, 0, laterMs)).toBe(fault);
    expect(checks.check(trust.tokens.grant(TOKEN_REQUEST, laterMs), 0, laterMs)).toMatchObject({
      holderRow: 0,
    });
    // Nor does the next rotation invalidate tokens granted since.
    const later = trust.tokens.grant(TOKEN_REQUEST, laterMs);
    await store.rotate({ from: 0, to: 4 });
    trust.refresh(Math.ceil(systemClock.nowMs()), () => {});
    expect(checks.check(later, 0, laterMs)).toMatchObject({ holderRow: 0 });
    expect(checks.check(token, 0, laterMs)).toBe(fault);
    // The state as seen after a restart.
    const options = {
      level: "all",
      topology,
      threads: 2,
      dataDir,
      openKeys: KeyStore.open,
      env: {},
    } as const;
    expect(new MeshTrust({ ...options, nowMs: laterMs }).tokens.read(token, laterMs)).toMatchObject(
      {
        fault,
      },
    );
  }
});

// Authorization between agents: requirements that are checked twice, and tokens that only their holder can use.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Answer, Mesh, ReadToken, TokenRequest } from "../../index.ts";
import { call, startMesh, until } from "../support/mesh.ts";

const CLERK = "sector-1/cluster-1/agent-1";
const OTHER = "sector-2/cluster-1/agent-1";
const NEAR = "sector-1/cluster-2/agent-2";
const FAR = "sector-4/cluster-1/agent-1";
const MINUTE_MS = 60_000;

const { KeyStore } = await import(
  new URL("../../dist/base/trust/keys/key-store.js", import.meta.url).href
);

const { COMMANDS } = await import(
  new URL("../../dist/console/cli/commands.js", import.meta.url).href
);
const { runOnMesh } = await import(
  new URL("../../dist/console/command/line.js", import.meta.url).href
);

let dataDir: string;
let mesh: Mesh;
beforeAll(async () => {
  dataDir = await mkdtemp(join(tmpdir(), "mesh-tokens-"));
  const shape = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5 };
  await KeyStore.init(dataDir, shape, process.env);
  mesh = await startMesh("token-checking", { dataDir });
});
afterAll(async () => {
  await mesh.stop();
  await rm(dataDir, { recursive: true });
});

function granted(wish: Partial<TokenRequest> = {}): Uint8Array {
  const all = { to: CLERK, capabilities: ["refund"], audience: "sector-4", ...wish };
  return mesh.trust?.grant(all) as Uint8Array;
}

/** The outcome of a refund that `from` requests from `to`. */
function refund(from: string, to: string, token?: Uint8Array | string): Promise<Answer> {
  const options = token && { token };
  return call(mesh, from, { do: "ask", to, message: { do: "refund" }, options }) as Promise<Answer>;
}

async function refusal(from: string, to: string, token?: Uint8Array | string): Promise<unknown> {
  const answer = await refund(from, to, token);
  expect(answer).toMatchObject({
    state: -1,
    conflict: { type: "CAPABILITY_MISMATCH", expected: { token: expect.anything() } },
  });
  return (answer as { conflict: { received: unknown } }).conflict.received;
}

describe("a guarded action", () => {
  test("runs only for token holders, on the same thread or another", async () => {
    const before = (await call(mesh, FAR, { do: "refunds" })) as number;
    expect(await refusal(CLERK, FAR)).toBe("none");
    const token = granted();
    expect(await refund(CLERK, FAR, token)).toMatchObject({
      state: 1,
      value: { refunds: before + 1, granted: ["refund"] },
    });
    // A stolen token is useless to another agent.
    expect(await refusal(OTHER, FAR, token)).toBe(`one that ${CLERK} holds`);
    expect(await refusal(CLERK, NEAR, token)).toBe("audience");
    expect(await refund(CLERK, NEAR, granted({ audience: "sector-1/cluster-2" }))).toMatchObject({
      state: 1,
    });
    expect(await refusal(CLERK, FAR, granted({ capabilities: ["look"] }))).toBe("capability");
    const bent = token.slice();
    bent[bent.length - 1] ^= 1;
    expect(await refusal(CLERK, FAR, bent)).toBe("signature");
    expect(await call(mesh, FAR, { do: "refunds" })).toBe(before + 1);
  });

  test("runs for the host program, and unguarded actions run for any caller", async () => {
    expect(await call(mesh, FAR, { do: "refund" })).toMatchObject({ granted: ["refund"] });
    const message = { do: "granted" };
    expect(await call(mesh, CLERK, { do: "ask", to: FAR, message })).toEqual({
      state: 1,
      value: [],
    });
    const options = { token: granted() };
    expect(await call(mesh, CLERK, { do: "ask", to: FAR, message, options })).toEqual({
      state: 1,
      value: ["refund"],
    });
  });

  test("can be delegated with narrower permissions, never wider ones", async () => {
    const token = granted({ capabilities: ["refund", "look"], ttlMs: MINUTE_MS });
    const pass = (from: string, wish: TokenRequest, held = token): Promise<unknown> =>
      call(mesh, from, { do: "pass on", token: held, wish });
    const part = (await pass(CLERK, {
      to: OTHER,
      capabilities: ["refund"],
      audience: FAR,
    })) as Uint8Array;
    expect(await refund(OTHER, FAR, part)).toMatchObject({ state: 1 });
    expect(await refusal(OTHER, "sector-4/cluster-1/agent-2", part)).toBe("audience");
    expect(await refusal(CLERK, FAR, part)).toBe(`one that ${OTHER} holds`);
    const wider = (await pass(CLERK, {
      to: OTHER,
      capabilities: ["refund", "mint"],
    })) as Uint8Array;
    expect(await refusal(OTHER, FAR, wider)).toBe("widened");
    const all = (await pass(CLERK, {
      to: OTHER,
      capabilities: ["refund"],
      audience: "all",
    })) as Uint8Array;
    expect(await refusal(OTHER, FAR, all)).toBe("widened");
    // An agent that does not hold the token cannot get main to sign for it.
    expect(await pass(OTHER, { to: OTHER, capabilities: ["refund"] })).toMatchObject({
      code: "MESH_TOKEN",
      text: /expected one that this agent holds/,
    });
    expect(await pass(CLERK, { to: "nobody", capabilities: ["refund"] })).toMatchObject({
      code: "MESH_INVALID_OPTION",
    });
  });

  test("a token expires, and revoking its holder invalidates it immediately and mesh-wide", async () => {
    const short = granted({ ttlMs: 1 });
    expect(await refusal(CLERK, FAR, short)).toBe("expired");
    const token = granted();
    expect(await refund(CLERK, FAR, token)).toMatchObject({ state: 1 });
    const wish = { to: OTHER, capabilities: ["refund"] };
    const message = { do: "pass on", token, wish };
    const part = (await call(mesh, CLERK, message)) as Uint8Array;
    expect(await refund(OTHER, FAR, part)).toMatchObject({ state: 1 });
    const store = KeyStore.open(dataDir, process.env);
    const row = mesh.ref(CLERK);
    store.revoke({ from: row, to: row + 1 });
    mesh.trust?.refresh();
    // The very next uses are refused: the test neither waits nor retries.
    await expect(refund(CLERK, FAR, token)).rejects.toThrow("its keys are revoked");
    // Tokens that it delegated are invalid too.
    expect(await refusal(OTHER, FAR, part)).toBe("revoked");
    await store.rotate({ from: row, to: row + 1 });
    mesh.trust?.refresh();
    expect(await refund(CLERK, FAR, granted())).toMatchObject({ state: 1 });
  });
});

describe("the tokens command", () => {
  interface Told {
    readonly written: string;
    readonly token: ReadToken;
  }
  const run = (args: Record<string, unknown>): Promise<Told> =>
    runOnMesh(COMMANDS, mesh, "tokens", args, new AbortController().signal);

  test("grants, narrows and shows tokens that agents can use as printed", async () => {
    const capabilities = ["refund", "look"];
    const grant = { action: "grant", subject: CLERK, capabilities, audience: "sector-4" };
    const { written, token } = await run({ ...grant, ttl: MINUTE_MS });
    expect(token).toMatchObject({
      holder: CLERK,
      capabilities: ["look", "refund"],
      audience: "sector-4",
      from: ["sector-4"],
    });
    expect(token.notAfterMs - token.notBeforeMs).toBe(MINUTE_MS);
    expect(await refund(CLERK, FAR, written)).toMatchObject({ state: 1 });
    const narrow = { action: "narrow", subject: written, to: OTHER, capabilities: ["refund"] };
    const part = await run({ ...narrow, audience: "sector-4/cluster-1" });
    expect(part.token).toMatchObject({
      holder: OTHER,
      capabilities: ["refund"],
      audience: "sector-4/cluster-1",
      from: ["sector-4", CLERK],
    });
    expect(part.token.notAfterMs).toBe(token.notAfterMs);
    expect(await refund(OTHER, FAR, part.written)).toMatchObject({ state: 1 });
    const wider = await run({ ...narrow, capabilities: ["mint"] });
    expect(wider.token).toMatchObject({ fault: "widened", holder: OTHER });
    const shown = await run({ action: "show", subject: part.written });
    expect(shown).toEqual(part);
    const none = await run({ action: "show", subject: "nonsense" });
    expect(none.token).toMatchObject({ fault: "no token: length" });
  });

  test("refuses unknown agents and capabilities", async () => {
    const grant = { action: "grant", subject: "sector-9", capabilities: ["refund"] };
    await expect(run(grant)).rejects.toThrow(/to: expected an agent of the mesh/);
    await expect(run({ ...grant, subject: CLERK, audience: "here" })).rejects.toThrow(/audience/);
    const narrow = { action: "narrow", subject: "x", to: CLERK, capabilities: ["refund"] };
    await expect(run(narrow)).rejects.toThrow(/expected a token, got other bytes/);
  });
});

describe("what a message requires", () => {
  test("is checked before sending: an agent that lacks it is not asked, and the conflict is recorded", async () => {
    const options = { requiresCapabilities: ["till", "forge"] };
    const message = { do: "refunds" };
    const answer = await mesh.ask(FAR, message, options);
    expect(answer).toEqual({
      state: -1,
      conflict: {
        type: "CAPABILITY_MISMATCH",
        expected: ["forge"],
        received: ["till", "refund"],
      },
    });
    expect(await call(mesh, CLERK, { do: "ask", to: FAR, message, options })).toEqual(answer);
    expect(await call(mesh, CLERK, { do: "send", to: FAR, message, options })).toBe("dropped");
    await until("three of them recorded", async () => {
      const found = await mesh.conflicts.list({ type: "CAPABILITY_MISMATCH", agent: FAR });
      return found.filter(({ record }) => Array.isArray(record.received)).length === 3;
    });
  });

  test("an agent that has the capability handles the message unchanged", async () => {
    const options = { requiresCapabilities: ["till"] };
    expect(await mesh.ask(FAR, { do: "refunds" }, options)).toMatchObject({ state: 1 });
    await expect(
      mesh.ask(FAR, {}, { requiresCapabilities: "till" as unknown as string[] }),
    ).rejects.toThrow(/requiresCapabilities: expected an array/);
    await expect(mesh.ask(FAR, {}, { token: 5 as unknown as Uint8Array })).rejects.toThrow(
      /token: expected the bytes of a token, or its text/,
    );
  });
});

test("without keys there are no tokens, and the error says how to enable them", async () => {
  await using other = await startMesh("token-checking");
  expect(() => other.trust?.grant({ to: CLERK, capabilities: ["refund"] })).toThrow(/keys init/);
});

// Tokens and revocations name rows, and must not pass to a row's next owner.
import { cpSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { agentsInScope } from "../../dist/base/coordination/topology/address.js";
import { KeyStore } from "../../dist/base/trust/keys/key-store.js";
import { agentModule, call, createMesh } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { clusterOf, member, SCALED, site } from "../support/next-owner.ts";

const REMOVED = "its holder was removed";
const agent = agentModule("token-roles");

/** The state of a refund that `from` requests from `to`, or why its token was refused. */
async function refund(mesh, from: string, to: string, token: Uint8Array) {
  const message = { do: "ask", to, message: { do: "refund" }, options: { token } };
  const answer = await call(mesh, from, message);
  return answer.conflict?.received ?? answer.state;
}

const grant = (mesh, to, audience = "all") =>
  mesh.trust.grant({ to, capabilities: ["refund"], audience });

describe.each([
  ["a slot of scaling", SCALED],
  ["a member", member("a")],
  ["a site", site("b")],
])("%s", (_, way) => {
  const { first, next, other, twin } = way;
  const start = (dataDir: string) =>
    createMesh({ workers: 2, ...way.options(agent), agent, dataDir, log: "silent" });

  /** A data directory with the subject and with keys. */
  async function keyed(): Promise<string> {
    const dataDir = temporaryDirectory();
    await using mesh = await start(dataDir);
    await way.begin?.(mesh);
    await KeyStore.init(dataDir, mesh.topology, process.env);
    return dataDir;
  }

  /** Revokes the subject, with its cluster if that leaves too. */
  function revoke(
    mesh,
    rows = agentsInScope(mesh.topology, way.isWhole ? clusterOf(first) : first),
  ) {
    KeyStore.open(mesh.dataDir, process.env).revoke(rows);
    mesh.trust.refresh();
    return rows;
  }

  test("a token works neither for nor on the next owner, also after a restart", async () => {
    const dataDir = await keyed();
    let mesh = await start(dataDir);
    const [held, on, wide] = [
      grant(mesh, mesh.ref(first)),
      grant(mesh, other, first),
      grant(mesh, other),
    ];
    const wish = { to: twin, capabilities: ["refund"] };
    const passed = await call(mesh, first, { do: "pass on", token: held, wish });
    const uses = async (subject: string) => [
      await refund(mesh, subject, other, held),
      await refund(mesh, twin, other, passed),
      await refund(mesh, other, subject, on),
      await refund(mesh, other, subject, wide),
    ];
    expect(await uses(first)).toEqual([1, 1, 1, 1]);
    await mesh.stop();
    mesh = await start(dataDir);
    expect(await uses(first)).toEqual([1, 1, 1, 1]);

    await way.remove(mesh);
    expect(await refund(mesh, twin, other, passed)).toBe(REMOVED);
    const whileVacant = grant(mesh, other);
    await way.add(mesh);
    expect(await refund(mesh, other, twin, wide)).toBe(1);
    const own = grant(mesh, next);
    for (const restarts of [true, false]) {
      // A start does not know which places have changed.
      const refused = restarts ? "audience" : expect.toBeOneOf(["audience", REMOVED]);
      expect(await uses(next)).toEqual([REMOVED, REMOVED, refused, refused]);
      expect(await refund(mesh, other, next, whileVacant)).toEqual(refused);
      expect(await call(mesh, next, { do: "pass on", token: held, wish })).toMatchObject({
        code: "MESH_TOKEN",
      });
      expect(await refund(mesh, next, other, own)).toBe(1);
      expect(await refund(mesh, other, next, grant(mesh, other, next))).toBe(1);
      await mesh.stop();
      if (restarts) mesh = await start(dataDir);
    }
  });

  test.each([false, true])("a revocation ends with its agent; crash: %s", async (crashes) => {
    const dataDir = await keyed();
    const [keys, copy] = [join(dataDir, "keys"), temporaryDirectory()];
    let mesh = await start(dataDir);
    const held = grant(mesh, first);
    const { from } = revoke(mesh);
    revoke(mesh, agentsInScope(mesh.topology, twin));
    const revoked = KeyStore.open(dataDir, process.env).identities.agents[from];
    await expect(mesh.ask(first, { do: "refunds" })).rejects.toThrow("revoked");
    cpSync(keys, copy, { recursive: true });
    await way.remove(mesh);
    if (crashes) {
      // The removal is stored, and nothing that follows it.
      await mesh.stop();
      rmSync(keys, { recursive: true });
      cpSync(copy, keys, { recursive: true });
      mesh = await start(dataDir);
    }
    await way.add(mesh);
    for (const restarts of [true, false]) {
      expect(mesh.route.revoked()).toEqual([expect.toBeOneOf([twin, clusterOf(twin)])]);
      expect(await refund(mesh, next, other, grant(mesh, next))).toBe(1);
      expect(await refund(mesh, next, other, held)).toEqual(expect.any(String));
      expect(KeyStore.open(dataDir, process.env).identities.agents[from]).not.toEqual(revoked);
      await mesh.stop();
      if (restarts) mesh = await start(dataDir);
    }
  });

  if (way.isWhole) return;

  test("a member that joins a revoked cluster is revoked", async () => {
    await using mesh = await start(await keyed());
    revoke(mesh, agentsInScope(mesh.topology, "site"));
    await way.remove(mesh);
    await way.add(mesh);
    await expect(mesh.ask(next, { do: "refunds" })).rejects.toThrow("revoked");
  });

  test("changes without a new token write nothing to the keys", async () => {
    const dataDir = await keyed();
    await using mesh = await start(dataDir);
    const changedMs = () => statSync(join(dataDir, "keys")).mtimeMs;
    await way.remove(mesh);
    const before = changedMs();
    await way.add(mesh);
    await way.remove(mesh);
    expect(changedMs()).toBe(before);
  });
});

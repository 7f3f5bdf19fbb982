// Impersonation and privilege escalation attempts: each is rejected, counted and logged.
import { rmSync } from "node:fs";
import { afterEach, assert, beforeEach, describe, test } from "vitest";
import { checkAudit } from "../../console/cli/audit/audit-check.ts";
import { auditPaths } from "../../console/cli/audit/audit-file.ts";
import { ATTACKS } from "../proofs/operator-attacks.ts";
import { OperatorWorld } from "../support/operator-world.ts";

let world: OperatorWorld;

beforeEach(async () => {
  world = await OperatorWorld.open();
});

afterEach(async () => {
  await world.close();
  rmSync(world.dataDir, { recursive: true });
});

describe("an attack", () => {
  test.each(ATTACKS)("$name", async ({ reason, status, says, attack, isTold }) => {
    const before = world.authorizer.refused.get(reason) ?? 0;
    const reply = await attack(world);
    assert.match(reply.message, says);
    assert.equal(reply.status, status);
    assert.isAbove(world.authorizer.refused.get(reason) ?? 0, before);
    const entry = (await world.audit()).findLast(({ outcome }) => outcome === "refused");
    assert.equal(entry?.reason, reason);
    assert.match(entry?.why ?? "", says);
    const told = world.signs.filter(({ sign }) => sign === "bad-signature");
    const who = { name: "alice", origin: "http 127.0.0.1", local: false };
    assert.deepEqual(told, isTold ? [{ who, sign: "bad-signature" }] : []);
    const { auditLog } = world.authorizer;
    const verdict = await checkAudit(auditPaths(world.dataDir), { live: auditLog.head });
    assert.isNull(verdict.fault);
  });
});

// Replaced or cleared break-glass secrets no longer grant access, and their sessions end.
import { rmSync } from "node:fs";
import { afterEach, assert, beforeEach, test } from "vitest";
import { BreakGlass, type BreakGlassSecrets } from "../../console/operator/break-glass.ts";
import { CredentialStore } from "../../console/operator/credential-store.ts";
import { codeOf, OperatorWorld } from "../support/operator-world.ts";

let world: OperatorWorld;

beforeEach(async () => {
  world = await OperatorWorld.open();
});

afterEach(async () => {
  await world.close();
  rmSync(world.dataDir, { recursive: true });
});

test("secrets set or cleared while old secrets are being verified stay set or cleared", async () => {
  const breakGlass = new BreakGlass(new CredentialStore(world.dataDir));
  const old = await breakGlass.set("old");
  const check = ({ passphrase, uri }: BreakGlassSecrets): Promise<unknown> =>
    breakGlass.check(passphrase, codeOf(uri, world.nowMs), world.nowMs);
  // Both take 100 ms: whichever finishes first, the new secrets are valid.
  const [next] = await Promise.all([breakGlass.set("next"), check(old)]);
  assert.isUndefined(await check(next));
  world.nowMs += 60_000;
  const checked = check(next);
  await breakGlass.clear();
  assert.equal(await checked, "passphrase");
  assert.isFalse(breakGlass.isSet);
  assert.isFalse(new BreakGlass(new CredentialStore(world.dataDir)).isSet);
});

test.each(["break-glass", "no-break-glass"])("operators %s ends open sessions", async (action) => {
  const { passphrase, code } = await world.breakGlass();
  const { cookie } = await world.ask("/v1/login/break-glass", {
    body: { passphrase, code: code() },
  });
  assert.equal((await world.run("status", {}, { cookie })).status, 200);
  await world.say({ id: 1, command: "operators", arguments: { action } });
  assert.match((await world.run("status", {}, { cookie })).message, /this session was killed/);
});

// Erasing a user with destroy and compact.
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { commandLine } from "../support/embedded.ts";
import { until } from "../support/mesh.ts";
import { kindsModule, startNamed, temporaryDirectory } from "../support/named.ts";

const kinds = new URL("../agents/erasure-kinds.mjs", import.meta.url);
const LARGE = "x".repeat(1_200_000);

function plantedIn(directory: string): string[] {
  const files = readdirSync(directory, { recursive: true }).map((name) => join(directory, name));
  const texts = files
    .filter((path) => statSync(path).isFile())
    .map((path) => readFileSync(path, "latin1"));
  return [...new Set(texts.flatMap((text) => text.match(/PLANTED_[a-z]+_/g) ?? []))].sort();
}

test.each(["running", "stopped"])("erasing in a %s app leaves no text of the user", async (how) => {
  const dataDir = temporaryDirectory();
  await using mesh = await startNamed({ kinds, dataDir });
  const user = (options = {}) => mesh.get("account", "PLANTED_key_", options);
  await mesh.get("account", "bob").set({ owner: "bob" });
  await mesh.get("account", "bob", { oneWay: true }).fail("bob's letter");
  await user().set({ owner: "PLANTED_former_" });
  await user().set({ owner: "ada", roles: { PLANTED_member_: "PLANTED_state_" } });
  await user().put("PLANTED_row_", { PLANTED_file_: LARGE });
  await user().later({ PLANTED_scheduled_: 1 });
  await user({ idempotencyKey: "PLANTED_once_" }).set({ note: "PLANTED_result_" });
  await user({ oneWay: true }).fail({ PLANTED_letter_: 1 });
  await user({ oneWay: true }).fail({ PLANTED_argument_: LARGE });
  await user({ oneWay: true }).failRun({ PLANTED_step_: 1 });
  await user().set({ body: `PLANTED_body_${LARGE}` });
  await until("the calls have failed", () => mesh.deadLetters.list().length === 4);
  if (how === "stopped") await mesh.stop();
  expect(plantedIn(dataDir).length).toBeGreaterThan(10);
  for (const line of ["destroy account --where owner=ada --yes", "compact"])
    expect(await commandLine(dataDir, line)).toMatchObject({ code: 0 });
  expect(plantedIn(dataDir)).toEqual([]);
  await mesh.stop();
  await using next = await startNamed({ kinds, dataDir });
  expect(next.deadLetters.list()).toMatchObject([{ target: "account:bob" }]);
  await next.backup();
  expect(plantedIn(dataDir)).toEqual([]);
});

test("destroy deletes what it can, and names the agents that it cannot judge", async () => {
  const dataDir = temporaryDirectory();
  const first = await startNamed({ kinds, dataDir });
  await first.get("account", "unreadable").set({ owner: null });
  await first.get("account", "late", { oneWay: true }).order("ada", 1e9);
  await until("a run is open", async () => (await first.named.runs.list()).length === 1);
  await first.stop();
  const stricter = kindsModule(`import { accountWith } from "${kinds}";
    export const account = accountWith({ index: ({ owner }) => ({ owner: owner.trim() }) });`);
  await using mesh = await startNamed({ kinds: stricter, dataDir });
  await mesh.get("account", "profile").set({ owner: "ada" });
  for (const [key, owner, sleepMs] of [
    ["soon", "ada", 500],
    ["other", "bob", 500],
  ])
    await mesh.get("account", key, { oneWay: true }).order(owner, sleepMs);
  await mesh.get("account", "failed", { oneWay: true }).failRun("ada");
  await until("a run has failed", () => mesh.deadLetters.list().length === 1);
  for (const key of ["soon", "other"]) await mesh.get("account", key).summary();
  const error = await mesh.named
    .destroy("account", { where: { owner: "ada" } })
    .catch((thrown) => thrown);
  const left = ["account:failed", "account:late", "account:unreadable"];
  expect(error).toMatchObject({ name: "DestroyError", code: "MESH_UNJUDGED", destroyed: 2 });
  expect(error.failed.map(({ agent }) => agent).sort()).toEqual(left);
  expect(await mesh.get("account", "other").summary()).toBe("bob: ");
  await mesh.stop();
  const { code, stderr } = await commandLine(dataDir, "destroy account --where owner=bob --yes");
  expect([code, stderr.match(/account:\w+/g).sort()]).toEqual([1, left]);
  expect(stderr).toContain("Agents destroyed: 1");
});

test("the owner's script erases many users without an alarm, even those that have only a dead letter", async () => {
  const dataDir = temporaryDirectory();
  await using mesh = await startNamed({ kinds, dataDir });
  for (let i = 0; i < 30; i++) await mesh.get("account", `u${i}`, { oneWay: true }).fail(i);
  await until("the calls have failed", () => mesh.deadLetters.list().length === 30);
  for (let i = 0; i < 30; i++)
    expect(await commandLine(dataDir, `destroy account:u${i} --yes`)).toMatchObject({ code: 0 });
  expect([mesh.deadLetters.list(), mesh.threats.list()]).toEqual([[], []]);
});

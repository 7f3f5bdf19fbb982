// What the journal and backups have of operations that wait, on real threads.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { createMesh } from "../../dist/index.js";
import { copyOfData } from "../support/fixtures.ts";
import { agentModule } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const CLI = fileURLToPath(new URL("../../runtime/index.js", import.meta.url));
const TREE = { feeder: { clusters: 2, agents: { charger: 5 } } };
const LARGER = { feeder: { clusters: 3, agents: { charger: 5 } } };
const T = Date.parse("2099-01-01T18:00:00Z");
const start = (dataDir, tree = TREE) =>
  createMesh({ agent: agentModule("charger"), tree, dataDir, workers: 1, log: "silent" });
const newDirectory = () => join(temporaryDirectory(), "data");
const restore = (from, to) =>
  execFileSync(process.execPath, [CLI, "restore", from, "--data", to], { encoding: "utf8" });

test("an operation in the first format of the record resumes, and can be cancelled", async () => {
  const dataDir = copyOfData("waiting-operation");
  {
    await using mesh = await start(dataDir);
    const [operation] = mesh.operations.list();
    expect(operation).toMatchObject({ selected: 10, state: "waiting", isStored: true });
    expect(operation.arrivalMs).toBeCloseTo(T, -1);
    const joined = mesh.cascade({ id: operation.id, payload: "shed", at: T }).catch((e) => e.code);
    expect(await mesh.operations.cancel(operation.id)).toEqual({ id: operation.id, acted: 0 });
    expect(await joined).toBe("MESH_CANCELLED");
  }
  await using mesh = await start(dataDir);
  expect(mesh.operations.list()).toEqual([]);
});

test("an operation keeps its id, its request and its routes", async () => {
  await using mesh = await start(copyOfData("operation-id"));
  expect(mesh.operations.list()).toMatchObject([{ id: "shed-2099", selected: 10 }]);
  expect(mesh.route.list()).toMatchObject([{ target: "feeder-2", reason: "a crew is at work" }]);
  const other = mesh.cascade({ id: "shed-2099", payload: "shed", at: T }, { select: "feeder-1" });
  await expect(other).rejects.toThrow("has another selection");
});

test("a restore drops and lists the operations of an older backup", async () => {
  const dataDir = newDirectory();
  const output = restore(join(copyOfData("waiting-operation"), "backups/old"), dataDir);
  expect(output).toMatch(/The operation \S+ \(sync at 2099-01-01T18:00:00.000Z\) is dropped/);
  await using mesh = await start(dataDir);
  expect(mesh.operations.list()).toEqual([]);
  expect(mesh.status()).toMatchObject({ lost: 0, messages: { inFlight: 0 } });
});

test("a backup has no operation, and a stop does not wait for its T", async () => {
  const [dataDir, restored] = [newDirectory(), newDirectory()];
  const mesh = await start(dataDir);
  const result = mesh.cascade({ id: "shed", payload: "shed", at: T }).catch(({ code }) => code);
  const { backup } = await mesh.backup({ to: newDirectory() });
  // Longer than the test may take.
  await mesh.stop({ deadlineMs: 3_600_000 });
  expect(await result).toBe("MESH_STOPPED");
  expect(restore(backup.path, restored)).not.toContain("dropped");
  await using copy = await start(restored);
  expect(copy.operations.list()).toEqual([]);
  await using again = await start(dataDir);
  expect(again.operations.list()).toMatchObject([{ id: "shed" }]);
});

test("a backup keeps a cancellation, so that a plan cannot issue the event again", async () => {
  const restored = newDirectory();
  const shed = (mesh) =>
    mesh.cascade({ id: "shed", payload: "shed", at: T }).catch(({ code }) => code);
  await using mesh = await start(newDirectory());
  const result = shed(mesh);
  await mesh.operations.cancel("shed");
  expect(await result).toBe("MESH_CANCELLED");
  restore((await mesh.backup({ to: newDirectory() })).backup.path, restored);
  await using copy = await start(restored);
  expect(await shed(copy)).toBe("MESH_CANCELLED");
});

test("an operation blocks a change of the tree only until its window has passed", async () => {
  const waiting = copyOfData("operation-id");
  await expect(start(waiting, LARGER)).rejects.toThrow("cancel it (`operations cancel`)");

  const dataDir = newDirectory();
  const mesh = await start(dataDir);
  mesh.route.avoid("feeder-2");
  const at = Date.now() + 5000;
  mesh.cascade({ payload: "shed", at }, { windowMs: 0, strategy: "parallel" }).catch(() => {});
  await mesh.stop({ deadlineMs: 100 });
  await sleep(at + 100 - Date.now());
  await using larger = await start(dataDir, LARGER);
  expect([larger.select("charger").length, larger.operations.list()]).toEqual([15, []]);
});

// Taking a snapshot of a running mesh while people freeze it, thaw it, or take another snapshot.
import { pbkdf2 } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { startMesh, until } from "../support/mesh.ts";

test("a concurrent freeze finds the mesh frozen and preserved, and it stays so", async () => {
  const dataDir = await mkdtemp(join(tmpdir(), "mesh-live-cut-"));
  try {
    await using mesh = await startMesh("commanded", { dataDir });
    mesh.tell(3, { do: "block", ms: 500 });
    await until("the turn that blocks", () => mesh.status().workers[0].current !== undefined);
    const taken = mesh.liveCut();
    await until("the freeze", () => mesh.status().frozen !== undefined);
    const { late, file = "" } = await mesh.freeze();
    expect([late, existsSync(file)]).toEqual([[], true]);
    const { cut, stoodMs } = await taken;
    expect([stoodMs, cut.takenMs]).toEqual([0, mesh.cut().takenMs]);
    expect(mesh.status().state).toBe("frozen");
    await expect(mesh.freeze()).rejects.toMatchObject({ code: "MESH_FROZEN" });
    await mesh.thaw();
  } finally {
    await rm(dataDir, { recursive: true });
  }
});

test("a thaw and a second snapshot wait for the running snapshot, and the mesh resumes", async () => {
  await using mesh = await startMesh("commanded");
  mesh.tell(3, { do: "block", ms: 200 });
  const cuts = [mesh.liveCut(), mesh.liveCut()];
  await until("the freeze", () => mesh.status().frozen !== undefined);
  await expect(mesh.thaw()).rejects.toThrow("thaw: nothing is frozen");
  for (const { stoodMs } of await Promise.all(cuts)) expect(stoodMs).toBeGreaterThan(0);
  expect(mesh.status().state).toBe("running");
});

test("a mesh that is being thawed cannot be snapshotted", async () => {
  await using mesh = await startMesh("commanded");
  await mesh.freeze();
  const thawed = mesh.thaw();
  // Its workers have been told to resume, so their data is changing.
  expect(() => mesh.cut()).toThrow("cut: the mesh is being thawed");
  const { stoodMs } = await mesh.liveCut();
  expect(stoodMs).toBeGreaterThan(0);
  await thawed;
});

test("a freeze that first checks its file path does not freeze an already frozen mesh", async () => {
  await using mesh = await startMesh("commanded");
  // Keep all file I/O threads busy.
  const busy = Array.from(
    { length: Number(process.env.UV_THREADPOOL_SIZE ?? 4) },
    () => new Promise((resolve) => pbkdf2("a", "b", 500_000, 64, "sha512", resolve)),
  );
  const file = join(tmpdir(), `mesh-never-${process.pid}.mesh`);
  const second = mesh.freeze("all", { file }).catch((error) => error);
  const { sinceMs } = await mesh.freeze("all", { file: false });
  expect(await second).toMatchObject({ code: "MESH_FROZEN" });
  expect(mesh.status().frozen).toMatchObject([{ sinceMs }]);
  await Promise.all(busy);
  await mesh.thaw();
});

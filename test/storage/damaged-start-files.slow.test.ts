// Each file besides the journal's segments and the store that can stop a start.
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";

const kinds = new URL("../agents/balance-kinds.mjs", import.meta.url);
const start = (dataDir) => openMesh({ kinds, dataDir, maxActive: 64, remoteKinds: { sensor: {} } });
vi.setConfig({ testTimeout: 240_000 });

/** By path: what the start's error names, and the damaged bytes if not all are. */
const FILES = {
  "conflicts.sqlite": [/conflicts\.sqlite/, 4096, 8192],
  "conflicts.head": [/conflicts\.head/],
  "audit/signer.sealed": [/signer\.sealed/],
  "threats.json": [/threats\.json/],
  "avoided.json": [/avoided\.json/],
  "join-token-sensor": [/join-token-sensor/],
  "journal/population.json": [/population\.json/],
};

test("a start names a damaged file, check finds it, and salvage leaves it out", async () => {
  const intact = newDirectory();
  const mesh = await start(intact);
  await mesh.get("account", "ada").add(100);
  await commandLine(intact, "route avoid account:ada");
  await mesh.inbox.open({ kind: "question", text: "Is it kept?" });
  expect(await commandLine(intact, "check")).toMatchObject({ code: 0 });
  await mesh.stop();
  expect(await commandLine(intact, "check")).toMatchObject({ code: 0 });

  for (const [file, [name, from, to]] of Object.entries(FILES)) {
    const [damaged, salvaged] = [newDirectory(), newDirectory()];
    cpSync(intact, damaged, { recursive: true });
    const path = join(damaged, file);
    writeFileSync(path, existsSync(path) ? readFileSync(path).fill(0, from, to) : "{");
    await expect(start(damaged), file).rejects.toThrow(name);
    expect(await commandLine(damaged, "check"), file).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(name),
    });
    expect((await commandLine(damaged, `salvage --to ${salvaged}`)).stdout, file).toContain(
      "was left out",
    );
    const next = await start(salvaged);
    expect(await next.get("account", "ada").add(0), file).toBe(100);
    expect(await next.inbox.list(), file).toHaveLength(file.startsWith("conflicts") ? 0 : 1);
    await next.stop();
  }
});

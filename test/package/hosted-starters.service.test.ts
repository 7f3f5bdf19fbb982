// Each project that `init` writes, unchanged, with only the variable that a hosting platform sets.
import { mkdtempSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, vi } from "vitest";
import { startServer } from "../support/pages.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";
import { projectWith, ROOT } from "../support/project.ts";

const test = testWith("postgresql");
const PATIENT = { timeout: 90_000 };
vi.setConfig({ testTimeout: 300_000 });

const post = (url: string, body: unknown): Promise<Response> =>
  fetch(url, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
  });

const LAMP = {
  write: (origin: string) => post(`${origin}/mesh/lamp/porch/set`, ["gold"]),
  read: async (origin: string) => (await post(`${origin}/mesh/lamp/porch/status`, [])).text(),
  stored: /gold/,
};
/** The first login with a name sets its password. */
const LOGIN = {
  write: (origin: string) => post(`${origin}/login`, { name: "ada", password: "first" }),
  read: async (origin: string) =>
    (await post(`${origin}/login`, { name: "ada", password: "second" })).text(),
  stored: /^wrong password$/,
};
const STARTERS = { plain: LAMP, react: LAMP, chat: LOGIN };

for (const [name, { write, read, stored }] of Object.entries(STARTERS))
  test(`the ${name} starter keeps its agents in DATABASE_URL, and is not ready without it`, async () => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    const url = new URL(postgres.url());
    url.password = encodeURIComponent(OWNER_PASSWORD);
    const { directory, node } = projectWith({});
    for (const dependency of ["ai", "express", "zod"])
      symlinkSync(
        join(ROOT, "node_modules", dependency),
        join(directory, "node_modules", dependency),
      );
    const flags = name === "plain" ? [] : [`--${name}`];
    expect(await node(join(ROOT, "runtime/index.js"), "init", ...flags)).toMatchObject({ code: 0 });

    async function deploy() {
      const HOME = mkdtempSync(join(directory, "instance-"));
      const variables = { DATABASE_URL: url.href, HOME, MESH_DATA: join(HOME, "data") };
      const args = ["server.js", "--built"];
      const { port, stop } = await startServer(args, directory, 0, process.execPath, variables);
      const origin = `http://127.0.0.1:${port}`;
      const readiness = async () => (await fetch(`${origin}/readyz`)).status;
      await expect.poll(readiness, PATIENT).toBe(200);
      return { origin, readiness, stop };
    }

    await expect(
      startServer(["server.js", "--built"], directory, 0, process.execPath, { DATABASE_URL: "" }),
    ).rejects.toThrow(/store/);
    const first = await deploy();
    expect((await write(first.origin)).status).toBe(200);
    expect(await first.stop()).toBe(0);
    const second = await deploy();
    expect(await read(second.origin)).toMatch(stored);
    await postgres.kill();
    await expect.poll(second.readiness, PATIENT).toBe(503);
    await postgres.run();
    await expect.poll(second.readiness, PATIENT).toBe(200);
  });

// The React examples in a browser, served by Vite in development, where StrictMode runs each effect twice.
import { cpSync, existsSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, vi } from "vitest";
import { browse, startServer, textOf } from "../support/pages.ts";
import { testWith } from "../support/programs.ts";
import { projectWith, ROOT } from "../support/project.ts";

const test = testWith("chromium");
const PACKAGES = ["@vitejs", "express", "fastify", "react", "react-dom", "vite", "zod"];

function project() {
  const made = projectWith({});
  for (const name of PACKAGES)
    symlinkSync(join(ROOT, "node_modules", name), join(made.directory, "node_modules", name));
  return made;
}

test("the board has logins, members, presence, cursors and optimistic moves", async () => {
  const { directory, node } = project();
  cpSync(join(ROOT, "examples/board"), directory, { recursive: true });
  const [server, open, types] = await Promise.all([
    startServer(["server.ts"], directory),
    browse(),
    node(join(ROOT, "node_modules/typescript/bin/tsc")),
  ]);
  expect([types.code, types.stdout]).toEqual([0, ""]);
  const submit = async (scope, fields) => {
    for (const [label, text] of Object.entries(fields)) await scope.getByLabel(label).fill(text);
    await scope.getByLabel(Object.keys(fields)[0]).press("Enter");
  };
  const [ada, bob] = [await open(server.port), await open(server.port, "ada")];
  const sent = [];
  ada.on("websocket", (socket) => socket.on("framesent", ({ payload }) => sent.push(payload)));
  await submit(ada, { Name: "ada", Password: "one" });
  await submit(ada.locator("#todo"), { "New card": "<b>Ship</b>" });
  await submit(bob, { Name: "ada", Password: "two" });
  await textOf(bob, "[role=alert]").toBe("wrong password");
  await submit(bob, { Name: "bob", Password: "two" });
  await textOf(bob, "h1").toBe("You are not a member");
  await submit(ada, { Invite: "bob" });
  await textOf(ada, "#members .away b").toBe("bob");
  await bob.reload();
  await textOf(bob, "#todo li p").toBe("<b>Ship</b>");
  await textOf(ada, "#members .online:last-child b").toBe("bob");
  // Three components use two reads.
  expect(
    sent
      .join()
      .match(/"(watch|subscribe)"/g)
      .sort(),
  ).toEqual(['"subscribe"', '"watch"', '"watch"']);

  await bob.locator("#done").hover();
  await textOf(ada, ".cursor").toBe("bob");
  await bob.locator("#todo li").dragTo(bob.locator("#doing"));
  await textOf(ada, "#doing li p").toBe("<b>Ship</b>");

  await ada.getByLabel("Remove bob").click();
  await textOf(bob, "h1").toBe("You are not a member");

  // Fastify's `onClose` stops the mesh, and the process ends although tabs are open.
  expect(await server.stop()).toBe(0);
  await textOf(ada, ".status").toBe("offline");
  // No server answers this move.
  await ada.getByLabel("to Done").click();
  await textOf(ada, "#done li p").toBe("<b>Ship</b>");
}, 300_000);

test("init --react writes a project that runs in development, and built", async () => {
  const { directory, node } = project();
  expect((await node(join(ROOT, "runtime/index.js"), "init", "--react")).stdout).toMatch(
    /main\.jsx/,
  );
  // Inside the project, and with characters that mean something in a pattern.
  const dataDir = "data (1)";
  vi.stubEnv("MESH_DATA", dataDir);
  onTestFinished(() => vi.unstubAllEnvs());
  const [built, open, server] = await Promise.all([
    node("node_modules/vite/bin/vite.js", "build"),
    browse(),
    startServer(["server.js"], directory),
  ]);
  expect(built.code).toBe(0);
  const page = await open(server.port);
  await page.getByText("attic").click();
  await textOf(page, "#lamps").toContain("attic: gold (1)");
  const store = `${dataDir}/journal/agents.sqlite`;
  expect(existsSync(join(directory, store))).toBe(true);
  const statusOf = async ({ port }, path) =>
    (await fetch(`http://127.0.0.1:${port}/${path}`)).status;
  const backup = "copies/2027-01-01T00-00-00.000Z/agents.sqlite";
  for (const path of [backup, "all.jsonl", "before.mesh"])
    cpSync(join(directory, store), join(directory, path));
  for (const path of [store, backup, "all.jsonl", "before.mesh"])
    expect(await statusOf(server, path), path).toBe(403);
  await server.stop();
  // As docs/app.service starts it.
  vi.stubEnv("NODE_ENV", "production");
  const production = await startServer(["server.js"], directory);
  expect(await statusOf(production, "kinds.js")).toBe(404);
  const next = await open(production.port);
  await next.click("#all");
  await textOf(next, "#lamps").toBe("porch: green (1)hall: green (1)attic: green (2)");
}, 180_000);

// `connectMesh` as a user's bundler and compiler see it.
import { join } from "node:path";
import { build } from "rolldown";
import { expect, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

const FILES = {
  "kinds.ts": `
import { defineKind, event } from "mesh-30k";
declare module "mesh-30k" { interface Register { user: { id: string } } }
export const room = defineKind({
  state: () => ({ note: "only on the server" }),
  events: { line: event<{ user: string }>() },
  allow: (ctx, { action }) => action === "say" || ctx.state.note.includes(ctx.caller.user.id),
  actions: {
    say(ctx, text: string) { ctx.emit("line", { user: ctx.caller.user.id }); return text.length; },
    async *count() { yield 1; },
  },
});`,
  "server.ts": `
import { createServer } from "node:http";
import { attachMesh, createMesh, refuse } from "mesh-30k";
import { testMesh } from "mesh-30k/testing";
import * as kinds from "./kinds.js";
const mesh = await createMesh<typeof kinds>({ kinds: "kinds.js" });
const clients = await attachMesh(mesh, createServer(), {
  authenticate: async ({ token }) => (token ? { id: token } : undefined),
  allow: ({ user, key }) => user.id === key,
});
clients.disconnect((user) => user.id === "ada");
await mesh.get("room", "a", { user: { id: "ada" } }).say("hi");
await attachMesh(mesh, createServer(), { authenticate: ({ token }) => (token ? { id: token } : refuse("NO")), errors: "refusals" });
// @ts-expect-error a user has an id
attachMesh(mesh, createServer(), { authenticate: () => ({ name: "ada" }), allow: () => true });
const client = await (await testMesh({ kinds })).connect({ user: { id: "ada" } });
(await client.get("room", "a").say("hi")) satisfies number;`,
  "page.ts": `
import { connectMesh } from "mesh-30k/client";
import type * as kinds from "./kinds.js";
const mesh = await connectMesh<typeof kinds>({ url: "/mesh" });
await mesh.subscribe("room", "a", { line: ({ user }) => user satisfies string });
for await (const n of mesh.get("room", "a").count()) n satisfies number;
// @ts-expect-error the argument is text
mesh.get("room", "a").say(1);
// @ts-expect-error there is no such event
mesh.subscribe("room", "a", { lien() {} });`,
  "tsconfig.json": JSON.stringify({
    compilerOptions: {
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      types: ["node"],
      module: "nodenext",
    },
  }),
};

test("types reach actions, events and users", async () => {
  const { code, stdout } = await projectWith(FILES).node(
    join(ROOT, "node_modules/typescript/bin/tsc"),
  );
  expect([code, stdout]).toEqual([0, ""]);
});

test("a page's bundle is under 42 kB, and has nothing of the server", async () => {
  const input = join(projectWith(FILES).directory, "page.ts");
  const { output } = await build({
    input,
    platform: "browser",
    write: false,
    output: { minify: true },
  });
  const [{ code, imports }] = output;
  expect([imports, code.includes("only on the server")]).toEqual([[], false]);
  expect(Buffer.byteLength(code)).toBeLessThan(42_000);
});

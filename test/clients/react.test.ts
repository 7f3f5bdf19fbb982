// `mesh-30k/react` on a server, and as a bundler and a compiler see it. test/clients/react.service.test.ts has the browser.
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { createElement } from "react";
import { renderToString } from "react-dom/server";
import { build } from "rolldown";
import { expect, test } from "vitest";
import { meshHooks } from "../../dist/features/client/react.js";
import { projectWith, ROOT } from "../support/project.ts";
import { blocksOf } from "../support/snippets.ts";

test("a server renders the values that it is given, each for its own arguments", () => {
  const { MeshProvider, useWatch, useAgent, useEvents } = meshHooks();
  const given = [
    "1",
    1,
    1n,
    new Set([1]),
    new Set([2]),
    new Date(0),
    new Date(0).toJSON(),
    null,
    undefined,
    { a: [1] },
    /a/,
    /b/,
    -0,
    0,
    Uint8Array.of(1).buffer,
    Uint8Array.of(2).buffer,
    ["Set", 1],
  ];
  const Cards = ({ arg }) => {
    const { value, status } = useWatch("board", "a", "cards", arg);
    useAgent("board", "a");
    useEvents("board", "a", {});
    return `${value} ${status};`;
  };
  const initial = given.map((arg, value) => ({ watch: ["board", "a", "cards", arg], value }));
  const cards = [...structuredClone(given), "other"].map((arg) => createElement(Cards, { arg }));
  const html = renderToString(createElement(MeshProvider, { initial }, ...cards));
  expect(html.replaceAll("<!-- -->", "")).toBe(
    [...given.keys(), undefined].map((n) => `${n} loading;`).join(""),
  );
  expect(() => renderToString(cards[0])).toThrow(/need a <MeshProvider>/);
});

test("the hooks add at most 9 kB to a page, and import only React", async () => {
  const input = join(ROOT, "dist/features/client/react.js");
  const { output } = await build({
    input,
    external: /^\w/,
    write: false,
    output: { minify: true },
  });
  expect(output[0].imports).toEqual(["react"]);
  expect(Buffer.byteLength(output[0].code)).toBeLessThanOrEqual(9000);
});

test("the guide compiles, types flow from a read to its watchers, and other actions cannot be watched", async () => {
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    types: ["node"],
    module: "nodenext",
    jsx: "react-jsx",
  };
  const [kinds, app] = blocksOf("docs/react.md");
  const { code, stdout } = await projectWith({
    "tsconfig.json": JSON.stringify({ compilerOptions }),
    "kinds.ts": kinds.text,
    "app.tsx": app.text,
    "page.ts": `
import { createMesh, defineKind, event } from "mesh-30k";
import { connectMesh } from "mesh-30k/client";
import { meshHooks } from "mesh-30k/react";
const board = defineKind({
  state: () => ({ cards: ["a"] }),
  index: ({ cards }) => ({ size: cards.length }),
  events: { cursor: event<number>() },
  actions: {
    cards: { read: (ctx, limit: number) => ctx.state.cards.slice(0, limit) },
    size: { read: async (ctx) => ctx.state.cards.length },
    add: (ctx, card: string) => ctx.state.cards.push(card),
  },
});
type Kinds = { board: typeof board };
const client = await connectMesh<Kinds>({});
(await client.watch("board", "a").cards(1)).value satisfies string[];
(await (await createMesh<Kinds>({ kinds: "" })).watch("board", "a").size()).value satisfies number;
(await (await connectMesh({})).watch("any", "a").thing(1)).value.anything;
// @ts-expect-error it may have no value yet
(await client.watch("board", "a", { allowError: true }).size()).value satisfies number;
// @ts-expect-error it is no read
client.watch("board", "a").add("b");

(await client.watchFind("board", { size: { gt: 1 } }, { orderBy: "size" })).value[0].fields.size satisfies number;
// @ts-expect-error it is no field
client.watchFind("board", { owner: "ada" });

const { MeshProvider, useWatch, useFind, useAgent, useEvents } = meshHooks<Kinds>();
useFind("board", { size: 1 }, { keepPrevious: true }).value?.[0].fields.size satisfies number | undefined;
useWatch("board", "a", { read: "cards", keepPrevious: true }, 1).value satisfies string[] | undefined;
useAgent("board", "a", { oneWay: true }).add("b") satisfies Promise<void>;
MeshProvider({ initial: [{ find: ["board", { size: 1 }], value: [{ key: "a", fields: { size: 1 } }] }] });
useWatch("board", "a", "cards", 1).value satisfies string[] | undefined;
useAgent("board", "a").add("b") satisfies Promise<number>;
useEvents("board", "a", { cursor: (x) => x satisfies number });
MeshProvider({ client, initial: [{ watch: ["board", "a", "cards", 1], value: ["a"] }] });
meshHooks().useWatch("any", "a", "thing", 1).value.anything;
// @ts-expect-error it is no read
useWatch("board", "a", "add", "b");
// @ts-expect-error the limit is a number
useWatch("board", "a", "cards", "1");
// @ts-expect-error the size is a number
MeshProvider({ initial: [{ watch: ["board", "a", "size"], value: ["a"] }] });`,
  }).node(join(ROOT, "node_modules/typescript/bin/tsc"));
  expect([code, stdout]).toEqual([0, ""]);
});

test("the server of the guide to Next.js knows a user by her cookie, and stops on SIGTERM", async () => {
  const files = blocksOf("docs/next.md").map(({ text }) => [/^\/\/ (.*)/.exec(text)[1], text]);
  const project = projectWith({
    ...Object.fromEntries(files),
    // Next.js itself is too large a dependency for this.
    "node_modules/next/package.json": '{"type":"module","exports":"./index.js"}',
    "node_modules/next/index.js": `
export default () => ({ prepare() {}, close: () => console.log("closed"), getRequestHandler: () => () => {} });`,
    "main.js": `
import { Server } from "node:http";
import { cookieFor } from "./mesh/session.js";
process.env.SESSION_SECRET = "a secret";
const { listen } = Server.prototype;
const listening = new Promise((resolve) => {
  Server.prototype.listen = function () { listen.call(this, 0, "127.0.0.1", () => resolve(this.address().port)); };
});
await import("./mesh/server.js");
for (const cookie of [await cookieFor("ada"), await cookieFor("bob"), "session=forged"]) {
  const request = { method: "POST", headers: { cookie: "theme=dark; " + cookie.split(";")[0] } };
  console.log((await fetch("http://127.0.0.1:" + (await listening) + "/mesh/list/ada/items", request)).status);
}
process.emit("SIGTERM");`,
  });
  symlinkSync(join(ROOT, "node_modules/jose"), join(project.directory, "node_modules/jose"));
  const { code, stdout } = await project.node("main.js");
  expect([code, stdout]).toEqual([0, "200\n403\n401\nclosed\n"]);
}, 60_000);

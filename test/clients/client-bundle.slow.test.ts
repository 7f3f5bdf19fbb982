// `mesh-30k/client` as a user's bundler and compiler see it.
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "rolldown";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../support/named.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const MAX_BYTES = 44_000;

/** A project that has the package installed, and these files. */
function project(files) {
  const directory = temporaryDirectory();
  mkdirSync(join(directory, "node_modules"));
  symlinkSync(ROOT, join(directory, "node_modules/mesh-30k"), "dir");
  for (const [name, text] of Object.entries({ "package.json": '{"type":"module"}', ...files }))
    writeFileSync(join(directory, name), text);
  return directory;
}

async function bundle(input, options) {
  const { output } = await build({ input, ...options, write: false, output: { minify: true } });
  return output[0];
}

test.each([
  ["a browser", { platform: "browser" }],
  [
    "an edge runtime",
    { platform: "neutral", resolve: { conditionNames: ["workerd", "node"], mainFields: ["main"] } },
  ],
])("bundled for %s, the device client is under 44 kB and imports nothing", async (_, options) => {
  const directory = project({
    "main.js": 'export { createGateway, joinMesh } from "mesh-30k/client";',
  });
  const { code, imports, exports } = await bundle(join(directory, "main.js"), options);
  expect(exports).toContain("joinMesh");
  expect(imports).toEqual([]);
  expect(Buffer.byteLength(code)).toBeLessThan(MAX_BYTES);
});

test("the file for pages without a bundler is under 44 kB, and keeps its dependency's licence", () => {
  const code = readFileSync(join(ROOT, "dist/features/client/standalone.js"), "utf8");
  expect(Buffer.byteLength(code)).toBeLessThan(MAX_BYTES);
  expect(code).toMatch(/noble-ed25519 - MIT License/);
});

test("it contains nothing of the runtime", async () => {
  const input = join(ROOT, "features/client/node.ts");
  const { moduleIds } = await bundle(input, { platform: "node", external: /^[@\w]/ });
  const paths = moduleIds.map((id) => relative(ROOT, id));
  expect(
    paths.filter((path) => !/^(features\/client|base\/api\/protocol)\//.test(path)).sort(),
  ).toEqual([
    "base/api/actor/errors.ts",
    "base/api/actor/known-options.ts",
    "base/api/actor/result.ts",
    "base/api/actor/unsupported-value.ts",
    "base/api/named/client-port.ts",
    "base/api/named/handle-display.ts",
    "base/coordination/clocks/remote-clocks.ts",
    "base/coordination/nearest.ts",
    "base/coordination/primitives/bounded-map.ts",
    "base/coordination/primitives/check.ts",
    "base/coordination/primitives/token-bucket.ts",
    "base/platform/back-off.ts",
    "base/platform/files/atomic-write.ts",
    "base/platform/pending-requests.ts",
    "base/platform/websocket.ts",
    "mailbox/values/class-members.ts",
    "mailbox/values/stand-ins.ts",
  ]);
  for (const entry of ["index", "node"])
    expect(readFileSync(join(ROOT, `dist/features/client/${entry}.js`), "utf8")).not.toMatch(
      /from "\./,
    );
});

const TYPED_PAGE = `
import type { DeviceActions, DeviceKind, Kind } from "mesh-30k/client";
import { joinMesh } from "mesh-30k/client";

type Kinds = { room: Kind<unknown, { report(ctx: never, celsius: number): string }> };
const link = await joinMesh<Kinds>({
  url: "ws://127.0.0.1:7300/join", kind: "lamp", key: "porch",
  actions: {
    flash: (ctx, color: string) => ctx.key + color,
    fade: { prepare: (ctx, to: number) => [ctx.id, to], act: (ctx, prepared: unknown[]) => prepared },
  },
  receive: (message: { color: string }) => message.color,
});
export const noted: string = await link.get("room", "hall").report(20);
// @ts-expect-error the argument is a number
link.get("room", "hall").report("warm");
// @ts-expect-error there is no such action
link.get("room", "hall").heat();
// @ts-expect-error there is no such kind
link.get("cellar", "hall");
export const queued: Promise<void> = link.get("room", "hall", { oneWay: true }).report(20);
type Lamp = DeviceKind<{ flash(color: string): number }>;
const actions: DeviceActions<Lamp> = { flash: async (ctx, color) => ctx.key.length + color.length };
await joinMesh({ kind: "lamp", key: "typed", actions });
// @ts-expect-error the result is a number
export const wrong: DeviceActions<Lamp> = { flash: (_, color) => color };
// @ts-expect-error an action is missing
export const missing: DeviceActions<Lamp> = {};
(await joinMesh({ kind: "lamp", key: "untyped" })).get("any", "key").action(1);
`;

test("its calls are typed, in a project without Node's types", () => {
  const compilerOptions = {
    strict: true,
    noEmit: true,
    types: [],
    lib: ["es2022", "dom"],
    target: "es2022",
    module: "esnext",
    moduleResolution: "bundler",
  };
  const directory = project({
    "page.ts": TYPED_PAGE,
    "tsconfig.json": JSON.stringify({ compilerOptions }),
  });
  const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
  const { status, stdout } = spawnSync(process.execPath, [tsc, "-p", directory], {
    encoding: "utf8",
  });
  expect([status, stdout]).toEqual([0, ""]);
});

// Every example in a doc comment compiles against the built package.
import { readdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

const FLAGS =
  "--strict --noEmit --skipLibCheck --module nodenext --types node --allowImportingTsExtensions";
const NOT_PRODUCT = /^(\..*|node_modules|dist|test|bench|examples)$/;

/** The fields of the kind `order`, to which the examples of `ctx` and of a kind's fields belong. */
const ORDER = {
  state: '() => ({ owner: "", status: "open", cents: 0 })',
  tables: "{ notes: table<number, string>() }",
  events: "{ changed: event<string>() }",
  signals: "{ paid: signal<{ cents: number }>(), declined: signal() }",
  index: "({ owner, cents }) => ({ owner, cents })",
  actions: "{ status: { read: (ctx) => ctx.state.status } }",
};

/** The definition of `order`, with these fields added or replaced. */
function orderWith(fields: string): string {
  const kept = Object.entries(ORDER).filter(([name]) => !fields.startsWith(`${name}:`));
  return `defineKind({ ${kept.map(([name, value]) => `${name}: ${value}, `).join("")}${fields} })`;
}

const KINDS = `
import { defineKind, event, signal, table } from "mesh-30k";
import { z } from "zod";

const state = () => ({ owner: "", updatedMs: 0 });
export const order = ${orderWith("")};
export const counter = defineKind({ state, actions: { add: (_, amount: number) => amount } });
export const lamp = defineKind({ state, actions: { flash(_, color: string) {} } });
export const room = defineKind({ state, actions: { say(_, text: string) {} } });
export const board = defineKind({ state, actions: { cards: { read: (_, list: string) => [list] } } });
export const thread = defineKind({ state, index: (fields) => fields, actions: {} });
export const worker = defineKind({
  state,
  actions: { research: { input: z.object({ topic: z.string() }), run: (_, { topic }) => topic } },
});`;

/** The imports that examples leave out, by module. */
const IMPORTS = {
  "mesh-30k": `actionTool askLlm attachMesh createMesh defineAgent defineKind defineTool event isReady later meshMetrics
    ready refuse serveMesh signal table`,
  "mesh-30k/ai": "defineChat durable",
  "mesh-30k/ai/react": "chatHooks",
  "mesh-30k/client": "connectMesh joinMesh",
  "mesh-30k/client/nats": "natsTransport",
  "mesh-30k/react": "meshHooks",
  "mesh-30k/testing": "testMesh",
  "./kinds.ts": "counter lamp order worker",
  "@ai-sdk/anthropic": "anthropic",
  "@nats-io/transport-node": "connect",
  ai: "generateText",
  zod: "z",
};
const imported = Object.entries(IMPORTS).flatMap(([module, names]) =>
  names.split(/\s+/).map((name) => `const ${name}: typeof import("${module}").${name};`),
);

/** What examples may assume. These names are global, so that an example can also declare one itself. */
const GLOBALS = `export {};
declare global {
${imported.join("\n")}
type Lamp = import("mesh-30k").DeviceKind<{ flash(color: string): number }>;
type Hooks = import("mesh-30k/react").MeshHooks<typeof kinds>;
type Reply = { type(type: string): Reply; send(body: string): void; sendStatus(status: number): void };
const kinds: typeof import("./kinds.ts"), counterV2: typeof counter;
const mesh: import("mesh-30k").MeshWithKinds<typeof kinds>;
const client: import("mesh-30k/client").MeshClient<typeof kinds>;
const actions: import("mesh-30k/client").DeviceActions<Lamp>;
const useWatch: Hooks["useWatch"], useFind: Hooks["useFind"];
const useAgent: Hooks["useAgent"], useEvents: Hooks["useEvents"];
const useChat: import("mesh-30k/ai/react").ChatHooks<typeof kinds>["useChat"];
const model: import("ai").LanguageModel, tools: import("ai").ToolSet, weather: import("ai").Tool;
const server: import("node:http").Server;
const app: { get(path: string, handler: (request: unknown, response: Reply) => unknown): void };
const agent: string, token: string, joinToken: string, forecasts: Record<string, string>;
const amount: number, state: { balance: number };
function charge(cents: number, options: { idempotencyKey: string }): Promise<string>;
function show(value: unknown): void;
function userOf(token: string | undefined): { id: string } | undefined;
}`;

const TYPES = `import type { ContextOf, DeviceKind } from "mesh-30k";
import type { DeviceActions } from "mesh-30k/client";`;

/** Completes an example that is a field of a kind, an action, the body of an action or a part of a test. */
function programOf(path: string, code: string): string {
  const withAction = (action: string) => orderWith(`actions: { remind() {}, ${action} }`);
  if (/^\w+: /.test(code)) return orderWith(code);
  if (/^async \w+\(ctx/.test(code)) return withAction(code);
  if (/\bctx\.|return refuse/.test(code) && !/\(ctx[,:)]/.test(code))
    return withAction(`async example(ctx) {\n${code}\n}`);
  if (path.endsWith("test-mesh-api.ts")) return `const mesh = await testMesh({ kinds });\n${code}`;
  return code;
}

/** A module for each example in a source file, named after that file and the example's line. */
function modulesOf(path: string): [name: string, text: string][] {
  const source = readFileSync(join(ROOT, path), "utf8");
  return [...source.matchAll(/@example\n(.*?)\s*(?=\*\/|\* @example)/gs)].map((match) => {
    const line = source.slice(0, match.index).split("\n").length;
    const program = programOf(path, match[1].replaceAll(/^ *\* ?/gm, ""));
    return [`${path.replaceAll(/\W/g, "-")}-${line}.ts`, `${TYPES}\n${program}\n`];
  });
}

test("the examples of doc comments compile", async () => {
  const modules = readdirSync(ROOT, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && !NOT_PRODUCT.test(entry.name))
    .flatMap(({ name }) =>
      readdirSync(join(ROOT, name), { recursive: true }).map((path) => `${name}/${path}`),
    )
    .filter((path) => path.endsWith(".ts"))
    .flatMap(modulesOf);
  expect(modules.length).toBeGreaterThan(50);

  const files = { "kinds.ts": KINDS, "globals.ts": GLOBALS, ...Object.fromEntries(modules) };
  const { directory, node } = projectWith(files);
  for (const name of ["ai", "@ai-sdk", "@nats-io", "zod"])
    symlinkSync(join(ROOT, "node_modules", name), join(directory, "node_modules", name));
  const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
  const ended = await node(tsc, ...FLAGS.split(" "), "--lib", "esnext", ...Object.keys(files));
  expect(ended).toEqual({ code: 0, stdout: "", stderr: "" });
});

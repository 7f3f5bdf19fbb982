// The arguments of an ordinary action are in no file and no log, as SECURITY.md says.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { kindsModule, startNamed, temporaryDirectory } from "../support/named.ts";
import { serve } from "../support/served-clients.ts";

const KINDS = `
export const registry = defineKind({
  state: () => ({ names: [] }),
  actions: { claim: (ctx, name) => ctx.state.names.push(name) },
});
const claims = {
  get: (ctx) => ctx.get(registry, "main").claim(ctx.key),
  all: (ctx) => ctx.all(registry).claim(ctx.key),
  delegate: (ctx) => ctx.delegate(registry).claim(ctx.key),
  nested: (ctx, password) => ctx.get(account, "inner-" + ctx.key).signUp("get", password),
};
export const account = defineKind({
  state: () => ({ length: 0 }),
  actions: {
    async signUp(ctx, how, password, ending) {
      await claims[how](ctx, password);
      if (ending === "throws") throw new Error("no");
      if (ending === "waits") await ctx.sleep(50_000);
      ctx.state.length = password.length;
    },
    remember: (ctx, text) => ctx.step("keep", () => text.length).then(() => ctx.sleep(3_600_000)),
  },
});`;

/** The text of every file below `directory`. */
function textOf(directory: string): string {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => readFileSync(join(entry.parentPath, entry.name)))
    .map((bytes) => (bytes[0] === 0x1f && bytes[1] === 0x8b ? gunzipSync(bytes) : bytes))
    .map((bytes) => bytes.toString("latin1"))
    .join("\n");
}

test("a sign-up's password reaches no journal, store, backup or log", async () => {
  const dataDir = temporaryDirectory();
  await using mesh = await startNamed({ kinds: kindsModule(KINDS), dataDir, log: "warn" });
  const client = await (await serve(mesh)).connect();
  const registry = mesh.get("registry", "main");
  await registry.claim("first");
  const waiting = new AbortController();
  const waits = [];
  for (const [name, caller] of Object.entries({ mesh, client }))
    for (const how of ["get", "all", "delegate", "nested"]) {
      const signUp = (ending, options = {}) =>
        caller.get("account", `${name}-${how}-${ending}`, options).signUp(how, "hunter2", ending);
      await signUp("returns");
      await expect(signUp("throws")).rejects.toThrow("no");
      waits.push(signUp("waits", { signal: waiting.signal }).catch(() => "aborted"));
    }
  // A run's arguments are stored, which shows that the search finds what is there.
  await mesh.get("account", "run", { oneWay: true }).remember("a-run's-argument");
  await expect.poll(() => mesh.named.runs.list(), { timeout: 30_000 }).toHaveLength(1);

  const backups = temporaryDirectory();
  await mesh.backup({ to: backups });
  await mesh.named.flush();
  for (const text of [textOf(dataDir), textOf(backups)]) {
    expect(text.includes("a-run's-argument")).toBe(true);
    expect(text.includes("hunter2")).toBe(false);
  }
  waiting.abort();
  expect(await Promise.all(waits)).toEqual(Array(8).fill("aborted"));
  expect(JSON.stringify(mesh.logs())).not.toContain("hunter2");
});

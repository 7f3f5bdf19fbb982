// Bundles each entry point and thread of the package into a few files, because a thread that resolves two hundred
// modules takes twice as long to start. All code on a thread shares one copy of each module, so agents and the runtime
// use the same error classes. The compiler's output is kept for benchmarks and tests that import single modules.
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "rolldown";
import { constantBindings } from "./constant-bindings.mjs";
import { assertAllFound, constantFields } from "./constant-fields.mjs";
import { lazyBuiltins } from "./lazy-builtins.mjs";
import { lineMaps } from "./line-maps.mjs";
import { ENTRY_POINTS, npmIgnore } from "./shipped-files.mjs";

const root = fileURLToPath(new URL("../", import.meta.url));

/** Packages stay imports, except the compiler's runtime helpers. */
const PACKAGES = /^(?!@oxc-project)[@\w]/;

const isPackage = (id) => PACKAGES.test(id) && !id.startsWith("node:");

/** The source file of each entry point, by its name. */
function entryPoints() {
  // The built-in agents keep the paths that journals name; see `codeUrl`.
  const sourceOf = (name) =>
    name.replace(/^adapters\//, "features/network/$&").replace(/^demo\//, "testing/$&");
  return Object.fromEntries(ENTRY_POINTS.map((name) => [name, `${sourceOf(name)}.ts`]));
}

/** Threads that run no agents. Each is bundled separately, so it does not load the dispatcher's whole chunk. */
const APART = new Set([
  "supervisors/conflicts/store/log-copy-thread",
  "supervisors/conflicts/store/log-thread",
  "features/named/stores/sqlite-thread",
  "storage/journal/journal-worker",
]);

/** Keeps each module's URL pointing at the compiled file, so that paths relative to it still resolve. */
const ownAddress = {
  name: "own-address",
  transform(code, path) {
    if (!code.includes("import.meta.url")) return undefined;
    const place = JSON.stringify(relative(root, path).replace(/\.ts$/, ".js"));
    const dist = 'import.meta.url.slice(0, import.meta.url.lastIndexOf("/dist/") + 6)';
    return {
      code: code.replaceAll("import.meta.url", `new URL(${place}, ${dist}).href`),
      map: null,
    };
  },
};

/** Globals that fake timers replace, and where the package gets them instead. */
const REAL_TIMERS = Object.fromEntries(
  [
    "setTimeout",
    "clearTimeout",
    "setInterval",
    "clearInterval",
    "setImmediate",
    "clearImmediate",
  ].map((name) => [name, [`${root}base/platform/real-timers.ts`, name]]),
);

/** Matches the files and all modules that they load at once, without `import()`. */
function loadedBy(...files) {
  const paths = new Set(files.map((file) => root + file));
  for (const path of paths) {
    const text = readFileSync(path, "utf8");
    for (const [, next] of text.matchAll(/^(?:import|export) (?!type )[^;]*? from "(\.[^"]+)";/gm))
      paths.add(resolve(path, "..", next));
  }
  return (id) => paths.has(id);
}

const boot = loadedBy("runtime/start/boot-mesh.ts");
const assembly = loadedBy("runtime/start/assemble-mesh.ts");
const main = loadedBy("runtime/backups/backed-up-mesh.ts");
const worker = loadedBy("runtime/workers/worker.ts");
const namedMain = loadedBy("runtime/named/named-agents.ts");
const namedWorker = loadedBy("features/named/named-agent.ts");

/**
 * The chunks of a start, in the order of loading. A module goes into the first that matches, with its dependencies, or
 * else into the chunk that imports it. They are few, because loading one costs a thread a millisecond, however small.
 */
const GROUPS = [
  // With the clock and the timers, so that the import of the package takes them before a test can fake them.
  {
    name: "api",
    test: loadedBy("index.ts", "base/platform/clock.ts", "base/platform/real-timers.ts"),
  },
  // All that main loads before it starts the workers.
  { name: "words", test: (id) => boot(id) && (worker(id) || namedWorker(id)) },
  { name: "boot", test: boot },
  { name: "thread", test: (id) => worker(id) || (namedWorker(id) && (assembly(id) || main(id))) },
  { name: "assembly", test: (id) => assembly(id) || (main(id) && namedMain(id)) },
  { name: "named", test: (id) => namedWorker(id) && namedMain(id) },
  { name: "named-worker", test: namedWorker },
  { name: "named-agents", test: namedMain },
  { name: "main-services", test: main },
  { name: "signing", test: loadedBy("base/trust/authority/trust-service.ts") },
  { name: "llm", test: loadedBy("features/llm/mesh-model.ts") },
  { name: "adapters", test: /\/adapters\//, minShareCount: 2 },
];

/** Each thread keeps the source in memory, at two bytes a character if one of them is not ASCII. */
const READABLE = {
  compress: false,
  mangle: false,
  codegen: { removeWhitespace: false, asciiOnly: true },
};

/** Bundles replace some of the compiler's files, so nothing is written before the promise `compiled` has resolved. */
export async function bundle(compiled) {
  const beforeWriting = {
    name: "before-writing",
    async generateBundle() {
      await compiled;
      rmSync(`${root}dist/chunks`, { recursive: true, force: true });
    },
  };
  const all = Object.entries(entryPoints());
  const classes = new Set();
  const fields = constantFields(root, classes);
  await bundleEntries(
    all.filter(([name]) => !APART.has(name)),
    GROUPS,
    [fields, beforeWriting],
  );
  await bundleEntries(
    all.filter(([name]) => APART.has(name)),
    [],
    [fields],
  );
  assertAllFound(classes);
  await Promise.all([bundleClient(), bundleRemoteCommands()]);
  writeFileSync(`${root}dist/.npmignore`, npmIgnore());
}

/** One file for `help` and the commands to a running mesh, with only the code that their definitions can reach. */
function bundleRemoteCommands() {
  const withoutLazyParts = {
    name: "without-lazy-parts",
    // Only local commands import code on demand, and they run in the main bundle.
    resolveId: (_id, _importer, { kind }) =>
      kind === "dynamic-import" ? { id: "mesh-30k/only-in-local-commands", external: true } : null,
  };
  return build({
    cwd: root,
    input: "console/cli/remote-main.ts",
    platform: "node",
    // zod is a hundred files, most of them unused.
    external: (id) => isPackage(id) && id !== "zod",
    treeshake: { moduleSideEffects: false },
    transform: { target: "node26" },
    plugins: [withoutLazyParts, ownAddress, lazyBuiltins],
    checks: { ineffectiveDynamicImport: false, bundlerTimings: false },
    output: {
      file: "dist/console/cli/remote-main.js",
      format: "esm",
      comments: false,
      postBanner: `/*! This file includes parts of zod.\n\n${readFileSync(`${root}node_modules/zod/LICENSE`, "utf8")}*/`,
      minify: READABLE,
    },
  });
}

/** Each entry of the client is one file that shares no chunk with the runtime. */
async function bundleClient() {
  const one = (input, name, options, output) =>
    build({
      cwd: root,
      input: `features/client/${input}.ts`,
      transform: { target: "es2022" },
      ...options,
      output: {
        file: `dist/features/client/${name}.js`,
        format: "esm",
        comments: { legal: true },
        ...output,
      },
    });
  await Promise.all([
    one("index", "index", { platform: "neutral", external: PACKAGES }),
    one("node", "node", { platform: "node", external: PACKAGES }),
    one("nats", "nats", { platform: "neutral", external: PACKAGES }),
    one("react", "react", { platform: "neutral", external: PACKAGES }),
    one("../ai/react", "../ai/react", { platform: "neutral", external: PACKAGES }),
    // For pages without a bundler, so they include their dependencies.
    one("standalone", "standalone", { platform: "browser" }, { minify: true }),
    one("mesh/browser", "connect", { platform: "browser" }, { minify: true }),
  ]);
}

async function bundleEntries(entries, groups, plugins) {
  await build({
    cwd: root,
    input: Object.fromEntries(entries),
    platform: "node",
    external: isPackage,
    // The global `Buffer` is a getter, which V8 calls at every use.
    transform: { target: "node26", inject: { ...REAL_TIMERS, Buffer: ["node:buffer", "Buffer"] } },
    plugins: [ownAddress, lazyBuiltins, constantBindings, lineMaps, ...plugins],
    checks: { ineffectiveDynamicImport: false, bundlerTimings: false },
    output: {
      dir: "dist",
      format: "esm",
      // Comments would be a tenth of what each thread reads at startup; the declaration files keep theirs.
      comments: false,
      minify: READABLE,
      sourcemap: true,
      sourcemapExcludeSources: true,
      entryFileNames: "[name].js",
      chunkFileNames: "chunks/[name]-[hash].js",
      codeSplitting: {
        groups: groups.map((group, place) => ({ ...group, priority: groups.length - place })),
      },
    },
  });
}

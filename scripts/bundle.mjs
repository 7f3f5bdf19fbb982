// Puts what each door and each thread of the package loads into few files: a thread that finds its way through two
// hundred modules takes twice as long to start. Each module is there once for all who share a thread, so that errors of
// an agent are those of the runtime. The compiler's own files stay for benches and tests that look into single modules.
import { readFileSync, rmSync } from "node:fs";
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "rolldown";

const root = fileURLToPath(new URL("../", import.meta.url));

/** What the package ships as code: what people import, and what it starts or imports by URL itself. */
function doors() {
  const { files } = JSON.parse(readFileSync(`${root}package.json`, "utf8"));
  const names = files.map((path) => /^dist\/(?!chunks\/)(.+)\.js$/.exec(path)?.[1]);
  return Object.fromEntries(names.filter(Boolean).map((name) => [name, `${name}.ts`]));
}

/**
 * Threads that share theirs with no agent: built apart, each has only what it needs itself, not the dispatcher's whole
 * chunk.
 */
const APART = new Set([
  "conflicts/store/log-copy-thread",
  "conflicts/store/log-thread",
  "named/stores/sqlite-thread",
  "persistence/journal/journal-worker",
]);

/** A module's address stays that of the compiler's file: what it looks for beside itself lies there. */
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
  ].map((name) => [name, [`${root}platform/real-timers.ts`, name]]),
);

/** Each with all that it needs itself: what is in no group goes into the chunk that imports it. */
const GROUPS = [
  // Loaded by the import of the package, so the clock and the timers are taken before a test can fake them.
  {
    name: "words",
    test: /\/(api\/actor|coordination)\/|\/platform\/(clock|real-timers|package-files|back-off|pending-requests)\.ts/,
  },
  { name: "thread", test: /\/(runtime\/dispatch\/dispatcher|persistence\/freeze\/cut-file)\.ts/ },
  { name: "adapters", test: /\/adapters\//, minShareCount: 2 },
];

export async function bundle() {
  rmSync(`${root}dist/chunks`, { recursive: true, force: true });
  const all = Object.entries(doors());
  await bundleDoors(
    all.filter(([name]) => !APART.has(name)),
    GROUPS,
  );
  await bundleDoors(
    all.filter(([name]) => APART.has(name)),
    [],
  );
}

async function bundleDoors(entries, groups) {
  await build({
    cwd: root,
    input: Object.fromEntries(entries),
    platform: "node",
    // What the target asks of the compiler comes along; packages do not.
    external: /^(?!@oxc-project)[@\w]/,
    transform: { target: "node20", inject: REAL_TIMERS },
    plugins: [ownAddress],
    checks: { ineffectiveDynamicImport: false },
    output: {
      dir: "dist",
      format: "esm",
      // They would be a tenth of what each thread reads when it starts; declarations have their own.
      comments: false,
      entryFileNames: "[name].js",
      chunkFileNames: "chunks/[name]-[hash].js",
      codeSplitting: {
        groups: groups.map((group, place) => ({ ...group, priority: groups.length - place })),
      },
    },
  });
}

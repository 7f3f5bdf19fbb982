// Enforces the code rules of CONTRIBUTING.md. Each failure names the file, the line and the fix.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { builtinModules } from "node:module";
import { join, posix } from "node:path";
import { fileURLToPath } from "node:url";
import { parseAst } from "rolldown/parseAst";
import { assert, describe, test } from "vitest";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** A layer imports only from those after it. A subfolder that is not listed belongs to its parent. "" is the root. */
const LAYERS = [
  "",
  "features/ai",
  "console/cli",
  "console",
  "console/dashboard",
  "testing",
  "testing/simulator",
  "testing/demo",
  "runtime",
  "features/network/web",
  "features/network/services",
  "features/network/devices",
  "features/network/nodes",
  "features/network/adapters",
  "features/named",
  "features/client",
  "features/llm",
  "storage",
  "supervisors",
  "supervisors/conflicts",
  "operations",
  "actors/inspection",
  "actors",
  "actors/thread",
  "base/trust",
  "base/platform",
  "base/api",
  "base/api/protocol",
  "base/coordination",
  "mailbox",
];
/** The product code in the root. */
const ROOT_FILES = ["index.ts", "create-mesh.ts"];
/** May import anything. Product code never imports them. */
const NOT_PRODUCT = ["bench", "test", "docs", "examples", "scripts", ".ci"];
/** All that the console may import: its browser page, the API, and libraries that have no access to a mesh. */
const CONSOLE_IMPORTS = [
  "console",
  "console/dashboard",
  "base/platform",
  "base/api",
  "base/api/protocol",
  "base/coordination",
];
/** The most files that one import cycle may span, type imports included. */
const MAX_CYCLE = 6;

/** Code that gets time, randomness and I/O through ports, so that the simulator can run it. */
const PURE =
  /^(mailbox|base\/coordination|base\/api|actors|operations|supervisors(?!\/conflicts)|base\/trust\/crypto|testing\/simulator)\//;
/** The files there that use the machine: they run on main only, or own a file. */
const PURE_EXCEPTIONS = [
  "supervisors/watchdog.ts",
  "supervisors/healing/healer.ts",
  "supervisors/scaling/population-file.ts",
  "supervisors/safeguards/operator-baseline-file.ts",
];
const MACHINE_MODULES =
  /^(node:(worker_threads|timers|fs|net|tls|dgram|dns|https?|http2|child_process|cluster|process|readline|repl|tty)|piscina|pino)(\/|$)/;
const CLOCK = "base/platform/clock.ts";
/** The client also runs in browsers, so it cannot use the clock of Node. */
const CLIENT_CLOCK = "features/client/timers.ts";

const VAGUE_NAMES = /^(utils?|helpers?|commons?|managers?|misc)$/i;
// In pieces, so that this file does not find itself.
const UNFINISHED = new RegExp(`\\b(${["TO" + "DO", "FIX" + "ME", "X" + "XX"].join("|")})\\b`, "g");

function listFiles(folder) {
  return readdirSync(join(ROOT, folder), { withFileTypes: true })
    .filter(({ name }) => !/^(node_modules|dist|coverage|fixtures|\.(?!ci$).*)$/.test(name))
    .flatMap((entry) => {
      const path = posix.join(folder, entry.name);
      return entry.isDirectory() ? listFiles(path) : [path];
    });
}

function visit(node, callback) {
  if (typeof node.type === "string") callback(node);
  for (const key in node) {
    const child = node[key];
    if (typeof child === "object" && child !== null) visit(child, callback);
  }
}

const lineAt = (text, offset) => text.slice(0, offset).split("\n").length;
/** The layer of a file, or its top folder if that is no layer. */
function folderOf(path) {
  const folders = path.split("/").slice(0, -1);
  const enclosing = folders.map((_, index) => folders.slice(0, index + 1).join("/"));
  return enclosing.findLast((folder) => LAYERS.includes(folder)) ?? folders[0] ?? "";
}
const isTest = (path) => path.endsWith(".test.ts");

/** `a.b.c` for a chain of plain names. */
function dottedName(node) {
  if (node.type === "Identifier") return node.name;
  if (node.type !== "MemberExpression" || node.computed) return "?";
  return `${dottedName(node.object)}.${node.property.name}`;
}

/** A file's imports, and the names that it calls or reads members of. */
function parse(path) {
  const text = readFileSync(join(ROOT, path), "utf8");
  const imports = [];
  const names = [];
  const computedImports = [];
  visit(parseAst(text, { lang: "ts" }).body, (node) => {
    const at = () => `${path}:${lineAt(text, node.start)}`;
    const specifier = node.source?.value;
    if (typeof specifier === "string") {
      const isRelative = specifier.startsWith(".");
      const target = isRelative ? posix.join(posix.dirname(path), specifier) : undefined;
      const isLazy = node.type === "ImportExpression";
      const isTracked = isLazy && /trackImport\(\s*$/.test(text.slice(0, node.start));
      const isType =
        (node.importKind ?? node.exportKind) === "type" || node.type === "TSImportType";
      imports.push({ specifier, target, at, isLazy, isTracked, isType });
    } else if (node.type === "ImportExpression") {
      if (text.slice(node.start, node.end).includes("import.meta.url")) computedImports.push(at());
    } else if (node.type === "MemberExpression") names.push({ name: dottedName(node), at });
    else if (node.type === "CallExpression") names.push({ name: dottedName(node.callee), at });
    else if (node.type === "NewExpression" && node.arguments.length === 0)
      names.push({ name: `new ${dottedName(node.callee)}`, at });
  });
  return { path, folder: folderOf(path), text, imports, names, computedImports };
}

/** The strongly connected components of a graph that have more than one node (Tarjan). */
function cyclesOf(graph) {
  const order = new Map();
  const stack = [];
  const cycles = [];
  const search = (node) => {
    const index = order.size;
    let low = index;
    order.set(node, index);
    stack.push(node);
    for (const next of graph.get(node) ?? []) low = Math.min(low, order.get(next) ?? search(next));
    if (low < index) return low;
    const members = stack.splice(stack.indexOf(node));
    for (const member of members) order.set(member, Number.POSITIVE_INFINITY);
    if (members.length > 1) cycles.push(members.sort());
    return Number.POSITIVE_INFINITY;
  };
  for (const node of graph.keys()) if (!order.has(node)) search(node);
  return cycles;
}

function assertNone(findings) {
  if (findings.length > 0) assert.fail(`${findings.length} found\n  ${findings.join("\n  ")}`);
}

/** One finding for each use of a name that matches. */
function usesOf(sources, pattern, fix) {
  return sources.flatMap(({ names }) =>
    names
      .filter(({ name }) => pattern.test(name))
      .map(({ name, at }) => `${at()}: uses ${name}; ${fix}`),
  );
}

const paths = listFiles("").sort();
const code = paths.filter((path) => /\.(ts|mts|js|mjs)$/.test(path)).map(parse);
const product = code.filter(
  ({ path, folder }) =>
    !isTest(path) && LAYERS.includes(folder) && (folder !== "" || ROOT_FILES.includes(path)),
);
const ownImports = product.flatMap(({ path, folder, imports }) =>
  imports.filter(({ target }) => target !== undefined).map((each) => ({ path, folder, ...each })),
);

describe("imports", () => {
  test("every folder with code is a layer", () => {
    assertNone(
      code
        .filter(({ folder }) => !LAYERS.includes(folder) && !NOT_PRODUCT.includes(folder))
        .map(({ path }) => `${path}:1: unknown folder; move the file, or add the folder to LAYERS`),
    );
  });

  test("a folder imports only from lower layers", () => {
    assertNone(
      ownImports
        .filter(({ folder, target }) => LAYERS.indexOf(folderOf(target)) < LAYERS.indexOf(folder))
        .map(
          ({ target, at }) =>
            `${at()}: imports ${target}; move the shared part down, or pass it in`,
        ),
    );
  });

  test("the console and its page reach a mesh only through api/", () => {
    assertNone(
      ownImports
        .filter(({ folder }) => folder === "console" || folder === "console/dashboard")
        .filter(({ target }) => !CONSOLE_IMPORTS.includes(folderOf(target)))
        .filter(({ target }) => target !== "mailbox/values/max-depth.ts")
        .map(
          ({ target, at }) =>
            `${at()}: imports ${target}; use a service of Mesh, or let console/cli/ pass it in`,
        ),
    );
  });

  test("ai/ uses only the public API", () => {
    assertNone(
      ownImports
        .filter(({ folder }) => folder === "features/ai")
        .filter(
          ({ target }) =>
            !/^(features\/ai\/|base\/api\/|features\/client\/react\.ts$)/.test(target),
        )
        .map(({ target, at }) => `${at()}: imports ${target}; use what a user could import`),
    );
  });

  test("sibling subfolders do not import each other in a cycle", () => {
    const graph = new Map();
    for (const { path, target } of ownImports) {
      const [from, to] = [posix.dirname(path), posix.dirname(target)];
      if (from !== folderOf(path) && to !== folderOf(target))
        graph.set(from, [...(graph.get(from) ?? []), to]);
    }
    assertNone(cyclesOf(graph).map((cycle) => `cycle of folders: ${cycle.join(", ")}`));
  });

  test(`no import cycle spans more than ${MAX_CYCLE} files`, () => {
    const graph = new Map(
      product.map(({ path, imports }) => [path, imports.flatMap(({ target }) => target ?? [])]),
    );
    assertNone(
      cyclesOf(graph)
        .filter((cycle) => cycle.length > MAX_CYCLE)
        .map((cycle) => `cycle of ${cycle.length} files: ${cycle.join(", ")}`),
    );
  });

  test("no import of the project's own code hides behind a computed URL", () => {
    assertNone(
      product.flatMap(({ computedImports }) =>
        computedImports.map((at) => `${at}: use a literal path, which the compiler can check`),
      ),
    );
  });

  test("a test mesh knows of each lazy import that it can reach", () => {
    const importsOf = new Map(product.map(({ path, imports }) => [path, imports]));
    const reached = new Set(["testing/options.ts", "testing/test-run.ts"]);
    for (const path of reached)
      for (const { target, isType } of importsOf.get(path) ?? [])
        if (target !== undefined && !isType) reached.add(target);
    assertNone(
      [...reached]
        .flatMap((path) => importsOf.get(path) ?? [])
        .filter(({ isLazy, isTracked }) => isLazy && !isTracked)
        .map(({ at }) => `${at()}: wrap it in trackImport, or virtual time passes while it loads`),
    );
  });

  test("only runtime/ and testing/simulator/ name the dispatcher", () => {
    assertNone(
      product
        .filter(({ folder }) => folder !== "runtime" && folder !== "testing/simulator")
        .flatMap(({ path, text }) =>
          [...text.matchAll(/\bDispatcher\b|\bdispatcher\.ts\b/g)]
            .filter(() => !text.includes('from "undici"'))
            .map(({ index }) => `${path}:${lineAt(text, index)}: take ThreadContext or a hook`),
        ),
    );
  });

  test("only mailbox/ and the fast sender know the offsets of a frame's header", () => {
    const offset = /\bFRAME_(LENGTH|TYPE|TARGET|SOURCE|PAYLOAD|HASH|DATA|[A-Z]+_F64)\b/g;
    assertNone(
      product
        .filter(({ path }) => !/^mailbox\/|\/fast-sender\.ts$/.test(path))
        .flatMap(({ path, text }) =>
          [...text.matchAll(offset)].map(
            ({ index }) => `${path}:${lineAt(text, index)}: use mailbox/frame-fields.ts`,
          ),
        ),
    );
  });

  test("no part's type is inferred from its factory, and no literal is spread into another", () => {
    assertNone(
      product
        .filter(({ path }) =>
          /ReturnType<typeof |\.\.\.\{\s/.test(readFileSync(join(ROOT, path), "utf8")),
        )
        .map(({ path }) => `${path}: name the type, or write out the literal's members`),
    );
  });

  test("each npm package is imported by one file", () => {
    const importers = new Map();
    for (const { path, imports } of product) {
      for (const { specifier } of imports) {
        // Hooks are written with React itself, and this file is an entry point of its own.
        if (path === "features/ai/react.ts" && specifier === "react") continue;
        if (/^(\.|node:)/.test(specifier) || builtinModules.includes(specifier)) continue;
        const name = specifier.split("/", specifier.startsWith("@") ? 2 : 1).join("/");
        importers.set(name, (importers.get(name) ?? new Set()).add(path));
      }
    }
    assertNone(
      [...importers]
        .filter(([, files]) => files.size > 1)
        .map(([name, files]) => `${[...files].join(", ")} import ${name}; let one file wrap it`),
    );
  });
});

describe("ports", () => {
  const pure = product.filter(({ path }) => PURE.test(path) && !PURE_EXCEPTIONS.includes(path));

  test("simulated code imports no threads, timers, files, sockets or processes", () => {
    assertNone(
      pure.flatMap(({ imports }) =>
        imports
          .filter(({ specifier }) => MACHINE_MODULES.test(specifier))
          .map(({ specifier, at }) => `${at()}: imports ${specifier}; take a port instead`),
      ),
    );
  });

  test("simulated code uses no process, global timer or Math.random", () => {
    const globals = /^(globalThis\.)?(process\.\w+|set(Timeout|Interval|Immediate)|Math\.random)$/;
    assertNone(usesOf(pure, globals, "take the value, scheduler or generator as an argument"));
  });

  test(`only ${CLOCK} reads a clock`, () => {
    const others = product.filter(({ path }) => path !== CLOCK && path !== CLIENT_CLOCK);
    const reads = /^(Date\.now|performance\.now|new Date|process\.hrtime)$/;
    assertNone(usesOf(others, reads, "take the time as an argument"));
  });
});

describe("names", () => {
  test("limits are called MAX_ and MIN_", () => {
    assertNone(
      code.flatMap(({ path, text }) =>
        [...text.matchAll(/\b(MOST|LEAST|FEWEST)_\w+/g)].map(
          ({ 0: name, index }) => `${path}:${lineAt(text, index)}: ${name}; use MAX_ or MIN_`,
        ),
      ),
    );
  });

  test("no two classes share a name", () => {
    const files = new Map();
    for (const { path, text } of product)
      for (const [, name] of text.matchAll(/^ *(?:export )?(?:default |abstract )?class (\w+)/gm))
        files.set(name, [...(files.get(name) ?? []), path]);
    assertNone(
      [...files]
        .filter(([, paths]) => paths.length > 1)
        .map(
          ([name, paths]) => `${paths.join(", ")} declare ${name}; say in each name what differs`,
        ),
    );
  });
});

describe("files", () => {
  test("product code is at most two subfolders deep", () => {
    assertNone(
      product
        .filter(({ path }) => path.replace(/^(features|base)\//, "").split("/").length > 4)
        .map(({ path }) => `${path}:1: nested too deeply; move the file up`),
    );
  });

  test("no folder or file has a catch-all name", () => {
    assertNone(
      paths
        .filter((path) => path.split(/[-_./]/).some((word) => VAGUE_NAMES.test(word)))
        .map((path) => `${path}:1: vague name; name it after its job`),
    );
  });

  test("nothing is marked as to be done later", () => {
    assertNone(
      paths
        .filter((path) => /\.(ts|mts|js|mjs|md|ya?ml|sh|html|css)$|^\.ci\//.test(path))
        .flatMap((path) => {
          const text = readFileSync(join(ROOT, path), "utf8");
          return [...text.matchAll(UNFINISHED)].map(
            ({ index }) => `${path}:${lineAt(text, index)}: do it, or document what is not done`,
          );
        }),
    );
  });

  test("only the changelog names a release", () => {
    // Not a part of an address, a path or a package's name, and not a string that is only a version.
    const release = /(?<![\w.@^~=/"-])0\.[1-9]\d*\.[0x](?!\.?[\w/])/g;
    assertNone(
      paths
        .filter((path) => /\.(ts|mts|js|mjs|md|py|html)$/.test(path) && path !== "CHANGELOG.md")
        .flatMap((path) => {
          const text = readFileSync(join(ROOT, path), "utf8");
          return [...text.matchAll(release)].map(
            ({ 0: name, index }) =>
              `${path}:${lineAt(text, index)}: names ${name}; describe today's behavior, or name the stored format`,
          );
        }),
    );
  });

  test("every source file that a page or a comment names in backticks exists", () => {
    // A name may leave out leading directories. The changelog also names files of earlier releases.
    const exists = (name, from) =>
      existsSync(join(ROOT, posix.dirname(from), name)) ||
      paths.some((path) => `/${path}`.endsWith(`/${name}`));
    const sourceFile = /`((?:[\w-]+\/)+[\w.-]+\.(?:ts|mjs|md|sh)|\w[\w.-]*\.test\.ts)`/g;
    assertNone(
      paths
        .filter((path) => /\.(ts|mjs|md)$/.test(path) && path !== "CHANGELOG.md")
        .flatMap((path) => {
          const text = readFileSync(join(ROOT, path), "utf8");
          return [...text.matchAll(sourceFile)]
            .filter(([, name]) => !exists(name, path))
            .map(({ 1: name, index }) => `${path}:${lineAt(text, index)}: ${name} is missing`);
        }),
    );
  });

  test("no test is focused, skipped or left for later", () => {
    const tests = code.filter(({ path, folder }) => isTest(path) || folder === "test");
    const marks = /^(test|it|describe|suite)(\.\w+)*\.(only|skip|todo)$/;
    assertNone(usesOf(tests, marks, "run it, or use skipIf with the condition that it needs"));
  });
});

#!/usr/bin/env node
// The only JavaScript kept in runtime/: npm needs the bin file before the first build.

// An import would also load all that the module loads on demand. Older Nodes get as far as the version check.
const { existsSync, readFileSync } =
  process.getBuiltinModule?.("node:fs") ?? (await import("node:fs"));

/** These always need the whole package, so they do not try the small bundle first. */
const LOCAL_COMMANDS = ["start", "attach", "mcp", "doctor", "init", "simulate", "bench", "say"];

const built = new URL("../dist/console/cli/main.js", import.meta.url);
const source = new URL("../console/cli/main.ts", import.meta.url);
// The source needs its dependencies too, which a fresh clone lacks.
const canRunSource =
  Boolean(process.features.typescript) && existsSync(new URL("../node_modules", import.meta.url));
const wantSource = process.env.MESH_SOURCE === "1" || (!existsSync(built) && canRunSource);
const entry = wantSource ? source : built;

const { engines } = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"));
const { node } = process.versions;
const [minimum] = /\d+/.exec(engines.node);

if (Number.parseInt(node, 10) < Number(minimum)) {
  process.stderr.write(
    `mesh-30k requires Node ${minimum} or later, and this is Node ${node}; upgrade it\n`,
  );
  process.exitCode = 69;
} else if (!existsSync(entry)) {
  process.stderr.write(
    "mesh-30k is not built: run `npm ci` (or `npm run build`) in the project directory first.\n",
  );
  process.exitCode = 69;
} else {
  const argv = process.argv.slice(2);
  const isSmall = !wantSource && !LOCAL_COMMANDS.includes(argv[0]);
  const small = isSmall ? await import(new URL("remote-main.js", built).href) : undefined;
  process.exitCode =
    (await small?.remoteMain(argv)) ?? (await (await import(entry.href)).main(argv));
}

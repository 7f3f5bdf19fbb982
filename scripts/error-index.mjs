// Rebuilds the tables of docs/errors.md from the codes in the source; --print prints the page instead.
// Causes and fixes are written on the page and kept. A new code gets an empty row, and fails the run until it is filled.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../", import.meta.url));
const PAGE = join(ROOT, "docs/errors.md");
const NOT_PRODUCT = /^(\..*|node_modules|dist|test|bench|examples|scripts|.*\.test\.ts)$/;
/** Environment variables, which look like codes. */
const VARIABLES = ["MESH_LLM_KEY", "MESH_STORE_PASSWORD"];
const SECTIONS = { MESH_: "Mesh, clients and devices", CONSOLE_: "Command line, HTTP API and MCP" };

function codesIn(directory) {
  return readdirSync(directory, { withFileTypes: true })
    .filter(({ name }) => !NOT_PRODUCT.test(name))
    .flatMap((entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) return codesIn(path);
      if (!path.endsWith(".ts")) return [];
      return readFileSync(path, "utf8").match(/(?<=")(MESH|CONSOLE)(_[A-Z\d]+)+(?=")/g) ?? [];
    });
}

const before = readFileSync(PAGE, "utf8");
const rows = new Map(
  [...before.matchAll(/^\| `(\w+)` \| \S.* \| \S.* \|$/gm)].map(([row, code]) => [code, row]),
);
const codes = [...new Set(codesIn(ROOT))].filter((code) => !VARIABLES.includes(code)).sort();
const tables = Object.entries(SECTIONS).map(([prefix, title]) => {
  const lines = codes
    .filter((code) => code.startsWith(prefix))
    .map((code) => rows.get(code) ?? `| \`${code}\` | | |`);
  return `\n## ${title}\n\n| Code | Cause | Fix |\n| --- | --- | --- |\n${lines.join("\n")}\n`;
});
const page = before.split("\n## ")[0] + tables.join("");
if (process.argv.includes("--print")) process.stdout.write(page);
else writeFileSync(PAGE, page);

const missing = codes.filter((code) => !rows.has(code));
if (missing.length > 0) {
  console.error(`docs/errors.md needs the cause and fix of ${missing.join(", ")}`);
  process.exitCode = 1;
}

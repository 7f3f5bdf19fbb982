// Every snippet in the README and the guide is covered: some test handles its kind, and its commands are run.

import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, assert, describe, test } from "vitest";
import { parse } from "yaml";
import { readConfig } from "../../console/cli/start/config.ts";
import { actionMetrics } from "../../console/reports/action-metrics.ts";
import { metricsOf } from "../../console/reports/metrics.ts";
import { FakeMesh } from "../support/fake-mesh.ts";
import { type Block, blocksOf, consoleOf, fileName, PAGES } from "../support/snippets.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "mesh-30k-snippets-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const all = PAGES.flatMap((page) => blocksOf(page).map((block) => ({ page, block })));
const ofLanguage = (wanted: string): typeof all =>
  all.filter(({ block }) => block.language === wanted);

/** The test that handles each language's snippets, and its pages if it does not cover all pages. */
const TAKEN_BY: Readonly<Record<string, { readonly test: string; readonly pages?: string[] }>> = {
  sh: { test: "docs.test.ts" },
  js: { test: "docs.test.ts" },
  ts: { test: "docs.test.ts" },
  tsx: { test: "react.test.ts", pages: ["docs/react.md", "docs/next.md"] },
  ini: { test: "deploy.test.ts" },
  json: { test: "mcp-config.test.ts", pages: ["docs/dashboard.md"] },
  typescript: { test: "generated-docs.test.ts", pages: ["docs/api.md"] },
  // These are checked below.
  yaml: { test: "snippets.test.ts" },
  console: { test: "snippets.test.ts" },
  "": { test: "snippets.test.ts" },
};

/** Commands that have already run before any test: cloning, installing and building, by `.ci/run` or by hand. */
const BEFORE_TESTS: ReadonlySet<string> = new Set([
  "npm ci",
  "npm ci && node runtime start",
  "npm cit",
  "npm run build && npm run docs:plots",
]);

const TESTS = readdirSync(join(ROOT, "test"), { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".test.ts"))
  .map((name) => read(`test/${name}`));
/** The snippets that tests load with `consoleOf`: the page and the beginning of each. */
const RUN_BY_TESTS = TESTS.flatMap((text) => [
  ...text.matchAll(/\bconsoleOf\(\s*"([^"]+)",\s*"([^"]+)",?\s*\)/g),
]);

/** Whether some test runs a snippet verbatim. */
function isRun(page: string, { text }: Block): boolean {
  if (RUN_BY_TESTS.some(([, of, beginning]) => of === page && text.startsWith(beginning)))
    return true;
  const { typed } = consoleOf(page, text);
  const spoken = read("test/console/conversation.heavy.test.ts");
  return typed.every(
    (line) => BEFORE_TESTS.has(line.replace(/ +#.*/, "")) || spoken.includes(JSON.stringify(line)),
  );
}

/** Creates a directory with a page's files, and the files that it expects readers to supply. */
function folderOf(page: string): string {
  const place = join(folder, page.replaceAll(/[/.]/g, "-"));
  if (existsSync(place)) return place;
  mkdirSync(place);
  symlinkSync(join(ROOT, "examples"), join(place, "examples"));
  for (const [, name] of read(page).matchAll(/(?<= |\/)([\w-]+\.(?:js|pem))\b/g))
    writeFileSync(join(place, name), "");
  for (const block of blocksOf(page)) {
    const name = fileName(block);
    if (name !== undefined) writeFileSync(join(place, name), block.text);
  }
  return place;
}

describe("the snippets of README and docs/", () => {
  test("are each of a kind that a test handles", () => {
    const left = all.filter(({ page, block: { language } }) => {
      const taken = TAKEN_BY[language];
      return taken === undefined || taken.pages?.includes(page) === false;
    });
    assert.deepEqual(
      left.map(({ page, block }) => `${page}:${block.line}: ${block.language}`),
      [],
    );
  });

  test("start with a command if they are run, and contain no command if they are output", () => {
    const wrong = [
      ...ofLanguage("sh").filter(({ block }) => !/^(\$|mesh>) /.test(block.text)),
      ...ofLanguage("").filter(({ block }) =>
        /^(\$|mesh>|curl|docker|git|mesh-30k|node|np[mx]|sudo) /m.test(block.text),
      ),
    ];
    assert.deepEqual(
      wrong.map(({ page, block }) => `${page}:${block.line}`),
      [],
    );
  });

  test("that are files are used: run, imported, passed to a command, or loaded by a test", () => {
    const unused = all.filter(({ page, block }) => {
      const name = fileName(block)?.replace(/\.ts$/, ".js");
      const others = read(page).replace(block.text, "");
      const uses = [`\`node ${name}\` prints`, `./${name}`, `--config ${name}`];
      if (name === undefined || uses.some((use) => others.includes(use))) return false;
      return !TESTS.some((text) => text.includes(`fileOf("${page}", "${name}")`));
    });
    assert.deepEqual(
      unused.map(({ page, block }) => `${page}:${block.line}: ${fileName(block)}`),
      [],
    );
  });

  test("are settings that `start --config` accepts, or alerts on metrics that a mesh exports", async () => {
    const fake = new FakeMesh();
    fake.status_ = {
      store: { reachable: true, waiting: 0, lost: 0 },
      journal: { state: "failing" },
      nodes: { connected: true, copied: true, unhosted: 0, nodes: [] },
    } as never;
    fake.operations.schedules = () => [{ name: "dim" }];
    const named = {
      kinds: [{ actions: { set: {} } }],
      activity: async () => [{ name: "lamp", actions: [] }],
      port: { servers: [] },
    };
    const metrics = metricsOf(fake.mesh) + (await actionMetrics(named as never));
    for (const { page, block } of ofLanguage("yaml")) {
      const place = `${page}:${block.line}`;
      const file = fileName(block);
      const written = parse(block.text);
      if (file === undefined) {
        mustWatch(written, metrics, place);
        continue;
      }
      const cwd = folderOf(page);
      writeFileSync(join(cwd, file), block.text);
      const { sources } = readConfig({ flags: {}, env: {}, cwd, file });
      const taken = Object.values(sources).filter((source) => source.startsWith(file));
      assert.lengthOf(taken, Object.keys(written).length, place);
    }
  });

  test("are all run by some test, including `console` snippets", () => {
    assert.deepEqual(
      ofLanguage("console")
        .filter(({ page, block }) => !isRun(page, block))
        .map(({ page, block }) => `${page}:${block.line}`),
      [],
      "no test takes them by consoleOf(page, beginning)",
    );
  });
});

interface Alert {
  readonly alert: string;
  readonly expr: string;
  readonly for?: string;
}

/** Fails unless these are Prometheus alerts whose metrics, labels and values appear in `metrics`. */
function mustWatch(written: unknown, metrics: string, place: string): void {
  const rules = Array.isArray(written)
    ? written
    : (written as { groups: { rules: unknown[] }[] }).groups.flatMap((group) => group.rules);
  for (const rule of rules as Alert[]) {
    const { alert, expr, for: lasting = "0s", ...rest } = rule;
    assert.deepEqual(rest, {}, place);
    assert.match(alert, /^Mesh\w+$/, place);
    assert.match(lasting, /^\d+[smh]$/, alert);
    const watched = [...expr.matchAll(/(mesh_\w+)(?:\{(\w+)=~?"([^"]+)"\})?/g)];
    assert.isNotEmpty(watched, alert);
    for (const [, name, label, values = ""] of watched) {
      for (const value of values.split("|")) {
        const sample = label === undefined ? name : `${name}\\{(?:.*,)?${label}="${value}"`;
        assert.match(metrics, new RegExp(`^${sample}(?=[ {,}])`, "m"), alert);
      }
    }
  }
}

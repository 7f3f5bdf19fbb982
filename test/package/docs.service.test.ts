// Every snippet in docs/ and the README runs, and prints the output shown with it.
//
//   ```js, ```ts   a file when its first line is `// name.js`; otherwise it is only compiled
//   `node name.js` prints:   the next block is its exact output
//   ```yaml        a file when its first line is `# name.yaml`
//   ```sh          `$ mesh-30k …`, `mesh> …`, `$ node …` and `$ curl …` run; the lines below are their output,
//                  but numbers may differ and … matches anything
//   ```console     installs something or needs servers: run by tests that load it with consoleOf(page, beginning)
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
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
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, assert, beforeAll, describe } from "vitest";
import { whyNoNamespaces } from "../../features/network/adapters/isolated/isolated-namespaces.ts";
import { testWith } from "../support/programs.ts";
import { type Block, blocksOf, fileName, PAGES, shape } from "../support/snippets.ts";

const test = testWith("curl");

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const BIN = join(ROOT, "runtime/index.js");
const folder = mkdtempSync(join(tmpdir(), "mesh-30k-docs-"));
/** Defaults for settings that a page omits. Flags override variables, so the page's own settings apply. */
const SMALL: Readonly<Record<string, string>> = {
  MESH_WORKERS: "1",
  MESH_HTTP: "127.0.0.1:0",
  MESH_HEARTBEAT: "500ms",
  MESH_LOG: "silent",
};
/** A mesh of only named agents refuses a topology, and so does one with a tree. */
const TOPOLOGY = { MESH_SECTORS: "3", MESH_CLUSTERS: "2", MESH_AGENTS: "5" };
/**
 * Commands that run as separate processes. All others are typed into the mesh that the page started, or that was
 * already running.
 */
const ALONE =
  /^(start .*--(run|for)|diff|fork|restore|doctor|simulate|help|version|\S+ --help|(?!start ).* --data )/;
/** Commands that can be repeated without affecting later ones. */
const AGAIN = /^(conflicts|health|incident|cascade|forecast|status)\b/;
const isCode = ({ language }: Block): boolean => language === "js" || language === "ts";
const placeOf = (page: string): string => join(folder, page.replaceAll(/[/.]/g, "-"));

function start(
  command: string,
  args: readonly string[],
  cwd: string,
): ChildProcessWithoutNullStreams {
  const config = args.includes("--config") ? args[args.indexOf("--config") + 1] : undefined;
  const hasTree = config !== undefined && /^tree:/m.test(readFileSync(join(cwd, config), "utf8"));
  const topology = args.includes("--kinds") || hasTree ? {} : TOPOLOGY;
  const env = { ...process.env, ...SMALL, ...topology, NO_COLOR: "1", MESH_SOURCE: "0" };
  return spawn(command, args, { cwd, env });
}

async function run(
  args: readonly string[],
  cwd: string,
  program: string = process.execPath,
): Promise<{ code: number; said: string; out: string }> {
  const child = start(program, args, cwd);
  let [out, talk] = ["", ""];
  child.stdout.on("data", (chunk) => (out += chunk));
  child.stderr.on("data", (chunk) => (talk += chunk));
  child.stdin.end();
  const [code] = await once(child, "close");
  return { code, out, said: out + talk };
}

/** Splits a line into words as a shell does, removing quotes. */
function wordsOf(line: string): string[] {
  return [...line.matchAll(/(?:[^\s'"]|'[^']*'|"[^"]*")+/g)].map(([word]) =>
    word.replaceAll(/'([^']*)'|"([^"]*)"/g, "$1$2"),
  );
}

/** Drives the REPL of a page's mesh, line by line. */
class Repl {
  readonly #child: ChildProcessWithoutNullStreams;
  #out = "";
  #talk = "";

  constructor(args: readonly string[], cwd: string) {
    this.#child = start(process.execPath, [BIN, ...args], cwd);
    this.#child.stdout.on("data", (chunk) => (this.#out += chunk));
    this.#child.stderr.on("data", (chunk) => (this.#talk += chunk));
  }

  /** Types a line and returns all output until the command finishes. */
  async type(line: string): Promise<string> {
    this.#child.stdin.write(`${line}\nversion\n`);
    const end = /mesh-30k +[\d.]+\nnode .*\nplatform .*\n/;
    while (!end.test(this.#out)) {
      assert.isNull(this.#child.exitCode, this.#talk);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    const said = this.#out.replace(end, "") + this.#talk;
    this.#out = "";
    this.#talk = "";
    return said;
  }

  async end(): Promise<void> {
    this.#child.stdin.end();
    if (this.#child.exitCode === null) await once(this.#child, "close");
  }

  kill(): void {
    this.#child.kill("SIGKILL");
  }
}

interface Typed {
  readonly line: string;
  readonly inRepl: boolean;
  /** Line within its block. */
  readonly at: number;
  readonly shown: string[];
}

function commandsOf(block: Block): Typed[] {
  const typed: Typed[] = [];
  for (const [at, line] of block.text
    .trimEnd()
    .replaceAll(/ *\\\n */g, " ")
    .replaceAll(/ -d '[^']*'/g, (sent) => sent.replaceAll("\n", " "))
    .split("\n")
    .entries()) {
    const [, prompt, words] = /^(\$|mesh>) (.*)$/.exec(line) ?? [];
    if (prompt !== undefined)
      typed.push({ line: words, inRepl: prompt === "mesh>", at, shown: [] });
    else if (line.trim() !== "") typed.at(-1)?.shown.push(line);
  }
  return typed;
}

/** How a command is typed, and whether the page expects it to fail. */
interface Expected {
  readonly inRepl: boolean;
  readonly fails: boolean;
  readonly place: string;
}

/** Runs the shell blocks of one page in order. */
class Session {
  readonly #cwd: string;
  #repl: Repl | undefined;
  #heard = "";

  constructor(cwd: string) {
    this.#cwd = cwd;
  }

  /** Returns the differences between a block's output and the page, each with its line. */
  async play(page: string, block: Block): Promise<string[]> {
    const wrong: string[] = [];
    for (const { line, inRepl, at, shown } of commandsOf(block)) {
      const place = `${page}:${block.line + at + 1}: ${line}`;
      const fails = shown.some((one) => one.startsWith("error: "));
      const look = () => this.#command(this.#current(line), { inRepl, fails, place });
      const missingIn = (said: string) => shown.filter((expected) => !shape(expected).test(said));
      let output = await look();
      // Records appear once they are on disk, which is slower on a machine busy with other tests, so retry.
      for (let again = 0; again < 40 && AGAIN.test(line) && missingIn(output).length > 0; again++) {
        await new Promise((resolve) => setTimeout(resolve, 100));
        output = await look();
      }
      this.#heard += output;
      const missing = missingIn(output);
      // The page marks intentional failures.
      const failed = !fails && output.includes("error: ");
      if (missing.length > 0 || failed)
        wrong.push(`${place}\nprinted:\n${output}\nand not:\n${missing.join("\n")}`);
    }
    return wrong;
  }

  /** Replaces names that are regenerated in each run with their current values. */
  #current(line: string): string {
    return line
      .replaceAll(/([\w./-]+\/)\d{4}-\d\d-\d\dT[\d.-]+Z/g, (all, parent) => {
        const [newest] = readdirSync(join(this.#cwd, parent)).sort().reverse();
        return newest === undefined ? all : parent + newest.replace(/\.mesh$/, "");
      })
      .replaceAll(/conflict-[a-z0-9]{8,}/g, (all) => {
        const [last] = this.#heard.match(/conflict-[a-z0-9]{8,}/g)?.slice(-1) ?? [];
        return last ?? all;
      });
  }

  async #command(line: string, { inRepl, fails, place }: Expected): Promise<string> {
    if (line.startsWith("curl ")) return this.#curl(line, place);
    const own = line.replace(/^(mesh-30k|node runtime(\/index\.js)?) /, "");
    if (!inRepl && own === line) {
      const [node, ...args] = wordsOf(line);
      assert.equal(node, "node", `${place}: neither of mesh-30k nor of node; write it as console`);
      const { code, said } = await run(args, this.#cwd);
      assert.equal(code, 0, `${place}\n${said}`);
      return said;
    }
    if (!inRepl && ALONE.test(own)) {
      const { code, said } = await run([BIN, ...wordsOf(own)], this.#cwd);
      assert.notEqual(code, 2, `${place}\n${said}`);
      return said;
    }
    const starts = /^start( |$)/.test(own);
    if (starts && fails) return (await run([BIN, ...wordsOf(own)], this.#cwd)).said;
    if (starts) {
      await this.end();
      this.#repl = new Repl(wordsOf(own), this.#cwd);
      return this.#repl.type("");
    }
    this.#repl ??= new Repl(["start"], this.#cwd);
    // Shell commands are typed into the REPL here, where undo asks first.
    return this.#repl.type(!inRepl && own === "undo" ? "undo\nyes" : own);
  }

  /** Sends a request to this page's mesh at its actual address, with the token that it printed. */
  async #curl(line: string, place: string): Promise<string> {
    const [, origin = "", token = ""] = /(http:\/\/[\d.:]+)\/\?token=(\S+)/.exec(this.#heard) ?? [];
    const asked = line
      .replace("curl ", "curl -sS --fail-with-body ")
      .replace("http://127.0.0.1:7300", origin);
    const { code, said } = await run(["-c", `TOKEN=${token}; ${asked}`], this.#cwd, "bash");
    assert.equal(code, 0, `${place}\n${said}`);
    return said;
  }

  async end(): Promise<void> {
    await this.#repl?.end();
    this.#repl = undefined;
  }

  kill(): void {
    this.#repl?.kill();
  }
}

/** Writes the files of all pages, and compiles all TypeScript and program fragments in one pass. */
async function writeAll(): Promise<void> {
  mkdirSync(join(folder, "node_modules/@ai-sdk"), { recursive: true });
  symlinkSync(ROOT, join(folder, "node_modules/mesh-30k"), "dir");
  for (const name of ["ai", "@ai-sdk/openai", "zod", "express", "hono", "@hono", "jose", "piscina"])
    symlinkSync(join(ROOT, "node_modules", name), join(folder, "node_modules", name), "dir");
  writeFileSync(join(folder, "package.json"), '{ "type": "module" }\n');
  const sources: string[] = [];
  for (const page of PAGES) {
    mkdirSync(placeOf(page), { recursive: true });
    for (const block of blocksOf(page)) {
      const name = fileName(block);
      if (name !== undefined) writeFileSync(join(placeOf(page), name), block.text);
      if (name?.endsWith(".ts")) sources.push(join(placeOf(page), name));
      if (name !== undefined || !isCode(block)) continue;
      const part = join(placeOf(page), `line-${block.line}.ts`);
      writeFileSync(part, /^const mesh\b/m.test(block.text) ? block.text : FRAME + block.text);
      sources.push(part);
    }
  }
  const options = {
    module: "nodenext",
    target: "es2023",
    lib: ["es2024", "esnext.disposable"],
    strict: true,
    skipLibCheck: true,
    types: ["node"],
    preserveSymlinks: true,
    typeRoots: [join(ROOT, "node_modules/@types")],
    rewriteRelativeImportExtensions: true,
  };
  const files = sources.map((file) => relative(folder, file));
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions: options, files }));
  const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
  const { code, said } = await run([tsc, "-p", folder], folder);
  assert.equal(code, 0, said);
}

/** Declarations that program fragments may assume. */
const FRAME = 'import type { Mesh } from "mesh-30k";\ndeclare const mesh: Mesh;\n';

/** The expected output of the page's programs: the block after "`node name.js` prints:". */
function printed(page: string): Map<string, string> {
  const text = readFileSync(join(ROOT, page), "utf8");
  const said = text.matchAll(/`node ([\w-]+)\.[jt]s` prints:\n\n```\n([^`]*)```/g);
  return new Map([...said].map(([, name, output]) => [name, output]));
}

const hasNoNamespaces = whyNoNamespaces() !== undefined;

beforeAll(writeAll, 60_000);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe("docs", () => {
  for (const page of PAGES) {
    const shell = blocksOf(page).filter(({ language }) => language === "sh");
    const programs = printed(page);
    if (shell.length > 0) {
      test(`the commands of ${page} run, and print the documented output`, async () => {
        const session = new Session(placeOf(page));
        try {
          const wrong: string[] = [];
          for (const block of shell) wrong.push(...(await session.play(page, block)));
          if (wrong.length > 0) assert.fail(wrong.join("\n\n"));
        } finally {
          session.kill();
        }
      });
    }
    if (programs.size > 0) {
      test(`the programs of ${page} print the documented output`, async () => {
        const runs = [...programs].map(async ([name, expected]) => {
          const { code, out, said } = await run([`${name}.js`], placeOf(page));
          // A container may forbid the namespaces that sandbox untrusted agents.
          if (hasNoNamespaces && said.includes("agent.isolation: ")) return;
          assert.equal(code, 0, `${page}: ${name}\n${said}`);
          assert.equal(out, expected, `${page}: ${name}`);
          assert.notMatch(said, /"level":40.*"code":"MESH_/, `${page}: ${name}`);
        });
        await Promise.all(runs);
      });
    }
  }

  test("every file and heading that a page links to exists", () => {
    const wrong: string[] = [];
    for (const page of PAGES) {
      const text = readFileSync(join(ROOT, page), "utf8");
      for (const [, path, heading] of text.matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)) {
        const target =
          path === "" ? page : relative(ROOT, join(ROOT, dirname(page), path as string));
        if (!existsSync(join(ROOT, target))) wrong.push(`${page}: ${path} is missing`);
        else if (heading !== undefined && !headingsOf(target).has(heading))
          wrong.push(`${page}: ${target} has no heading #${heading}`);
      }
    }
    assert.deepEqual(wrong, []);
  });
});

const headings = new Map<string, ReadonlySet<string>>();

/** The link anchors of a page's headings. A repeated anchor gets a number. */
function headingsOf(page: string): ReadonlySet<string> {
  const known = headings.get(page);
  if (known !== undefined) return known;
  const names = new Map<string, number>();
  const found = new Set<string>();
  const text = readFileSync(join(ROOT, page), "utf8").replaceAll(/^```.*?^```/gms, "");
  for (const [, heading] of text.matchAll(/^#+ (.*)$/gm)) {
    const name = heading
      .toLowerCase()
      .replaceAll(/[^\w\- ]/g, "")
      .replaceAll(" ", "-");
    const before = names.get(name) ?? 0;
    names.set(name, before + 1);
    found.add(before === 0 ? name : `${name}-${before}`);
  }
  for (const [, id] of text.matchAll(/<a id="([\w-]+)">/g)) found.add(id as string);
  headings.set(page, found);
  return found;
}

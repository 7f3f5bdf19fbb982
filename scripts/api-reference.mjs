// Writes docs/api.md from the declarations and doc comments that the entry points export, read with the compiler's own API.
//   node scripts/api-reference.mjs           writes it, and docs/api-types.md; needs a current build
//   node scripts/api-reference.mjs --print   prints both instead
import { writeFileSync } from "node:fs";
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import { SyntaxKind } from "typescript/unstable/ast";
import { API, SymbolFlags } from "typescript/unstable/sync";
import * as built from "../dist/index.js";

const ROOT = fileURLToPath(new URL("../", import.meta.url));
/** Entry points besides index.ts, by the specifier that users import. Each gets one section. */
const SUBPATHS = new Map([
  ["mesh-30k/testing", "testing/index.ts"],
  ["mesh-30k/client", "client/node.ts"],
  ["mesh-30k/react", "client/react.ts"],
  ["mesh-30k/ai", "ai/index.ts"],
  ["mesh-30k/ai/react", "ai/react.ts"],
  ["mesh-30k/client/nats", "client/nats.ts"],
]);
const HEAD = `# API reference

The names that you can import, by task. [Supporting types](api-types.md) has the other declarations that they mention, and
[Error codes](errors.md) the errors. A name that ends in \`Ms\` is in milliseconds. \`npm run api\` generates this page.

`;
const TYPES_HEAD = `# Supporting types

The declarations in the [API reference](api.md) mention these, but they are not for import. Types that serve only the compiler or the
runtime are left out. \`npm run api\` generates this page.

## Declarations

`;
/** Files that describe the inside of a frozen file. The types that only they mention are left out. */
const OPAQUE_FILES = /^api\/mesh\/cut\.ts|actor-resource/;
/** Types that no program reads or writes: they check `defineKind` and `defineAgent`, or connect `attachMesh` to a mesh. */
const INTERNAL_NAMES =
  /^(Checked.*|ActionsOf|ActorTypes|AgentDefinition|PlainAction|AnyGenerator|KindAt|ReadyOf|ClientPort)$/;
/** The names that the guides use. They also come first in their sections. */
const MAX_USED = new Map([
  ["defineKind", "define the state and actions of named agents"],
  ["KindContext", "use `ctx` in an action"],
  ["createMesh", "start a mesh"],
  ["MeshOptions", "configure it"],
  ["NamedAccess", "call agents"],
  ["event", "declare an event"],
  ["table", "declare a table"],
  ["defineTool", "give a language model a tool"],
  ["attachMesh", "serve clients on an HTTP server"],
  ["connectMesh", "connect from a browser or another process"],
  ["WatchAccess", "watch a read"],
  ["meshHooks", "use React"],
  ["defineChat", "let an agent talk to a person"],
  ["joinMesh", "join as a device"],
  ["testMesh", "test in virtual time"],
]);
/** The sections of index.ts. A name goes into the first whose pattern matches its file. */
const TASKS = [
  ["Define and call named agents", /named\/(kind|handle|named-agents|standard-schema)/],
  ["Start and stop a mesh", /create-mesh|mesh-api|deploys|value-modes/],
  ["Serve clients: watches and events", /named\/(events|watches)|^network\/web\//],
  ["Use tables and workflows", /named\/(tables|queries|steps)/],
  ["Call language models", /llm/],
  ["Act at T", /named\/(all|every)|operation-api|task-api|arrival|quorum|delegation|prediction/],
  ["Connect devices", /device|mqtt|^api\/protocol\//],
  ["Handle errors", /error|refusal|unsupported-value/],
  [
    "Write fixed agents and adapters",
    /^api\/actor\/|agent-api|actor-resource|remote-clocks|secret/,
  ],
  ["Store and back up", /\bcut\b|freeze|journal|store-api|transfer/],
  ["Run several nodes", /node-api/],
  ["Resolve conflicts", /conflict/],
  ["Secure a mesh", /trust|threat/],
  ["Observe and repair a mesh", /./],
];

/** The doc comment in front of a declaration, without its stars; "" without one. */
function commentOf(node, source) {
  const leading = source.text.slice(node.pos, node.getStart(source));
  const from = leading.lastIndexOf("/**");
  // A comment followed by a blank line describes the file, not the declaration.
  if (from < 0 || /\*\/\s*\n\s*\n/.test(leading.slice(from))) return "";
  return leading
    .slice(from + 3, leading.indexOf("*/", from))
    .split("\n")
    .map((line) => line.replace(/^\s*\* ?/, ""))
    .join("\n")
    .trim();
}

/** Renders prose as Markdown; the text under @example becomes a code block. */
function prose(comment) {
  const [text, ...examples] = comment.split(/^@example\n?/m);
  const linked = text.replace(/\{@link ([^}]+)\}/g, "`$1`").trim();
  const blocks = examples.map((code) => `\n\n\`\`\`typescript\n${code.trim()}\n\`\`\``);
  return linked + blocks.join("");
}

/** A declaration as its user sees it: no bodies, nothing private, the comments of the members kept. */
function signature(node, source) {
  const text = (from, to) => source.text.slice(from, to).trimEnd();
  const start = node.getStart(source);
  if (node.kind === SyntaxKind.FunctionDeclaration) {
    const head = text(start, node.body?.pos ?? node.end).replace(/;$/, "");
    return `${head.replace(/^export async /, "export ")};`;
  }
  if (node.kind === SyntaxKind.VariableDeclaration) {
    // Without a type annotation, show the value instead.
    const end = node.type === undefined ? node.end : node.type.end;
    return `export const ${text(start, end)};`;
  }
  if (node.kind !== SyntaxKind.ClassDeclaration) return text(start, node.end);
  const members = node.members
    .filter(({ name }) => name?.kind !== SyntaxKind.PrivateIdentifier)
    .map((member) => `  ${text(member.pos, member.body?.pos ?? member.end).trim()}`)
    .map((line) => (line.endsWith(";") ? line : `${line};`));
  const opening = text(start, node.members.pos);
  return members.length === 0 ? `${opening}}` : `${opening}\n${members.join("\n")}\n}`;
}

/** All type names that a declaration mentions outside its bodies. */
function mentions(node) {
  const found = [];
  const visit = (part) => {
    if (part.kind === SyntaxKind.Block) return;
    if (
      part.kind === SyntaxKind.TypeReference ||
      part.kind === SyntaxKind.ExpressionWithTypeArguments
    )
      found.push(part.typeName ?? part.expression);
    if (part.kind === SyntaxKind.TypeQuery) found.push(part.exprName);
    part.forEachChild(visit);
  };
  visit(node);
  return found.filter(({ kind }) => kind === SyntaxKind.Identifier);
}

class Reference {
  #checker;
  #project;

  constructor(project) {
    this.#project = project;
    this.#checker = project.checker;
  }

  /** The exports of the entry points, followed by the project's own declarations that they refer to. */
  read() {
    const exported = this.#exportsOf("index.ts").filter(isImportable);
    const known = new Map(exported.map((entry) => [entry.key, entry]));
    const subpaths = [...SUBPATHS].map(([specifier, file]) => {
      const entries = this.#exportsOf(file).filter(({ key }) => !known.has(key));
      for (const entry of entries) known.set(entry.key, entry);
      return [specifier, entries];
    });
    const named = [];
    for (let fresh = [...known.values()]; fresh.length > 0; ) {
      const symbols = fresh
        .filter(({ name, file }) => name !== "ClientPort" && !OPAQUE_FILES.test(file))
        .flatMap(({ nodes }) => this.#checker.getSymbolAtLocation(nodes.flatMap(mentions)));
      fresh = [];
      for (const symbol of new Set(symbols)) {
        const entry = symbol === undefined ? undefined : this.#entry(symbol, symbol.name);
        if (entry === undefined || entry.nodes.length === 0 || known.has(entry.key)) continue;
        known.set(entry.key, entry);
        fresh.push(entry);
      }
      named.push(...fresh.filter((entry) => !isInternal(entry)));
    }
    return { exported, subpaths, named: named.sort((a, b) => (a.name < b.name ? -1 : 1)) };
  }

  #exportsOf(file) {
    const source = this.#project.program.getSourceFile(`${ROOT}${file}`);
    return this.#checker
      .getExportsOfModule(this.#checker.getSymbolAtLocation(source))
      .map((symbol) => this.#entry(symbol, symbol.name));
  }

  #entry(symbol, name) {
    const target =
      (symbol.flags & SymbolFlags.Alias) !== 0 ? this.#checker.getAliasedSymbol(symbol) : symbol;
    const nodes = target.declarations
      .map((handle) => handle.resolve(this.#project))
      .filter((node) => node !== undefined && node.kind !== SyntaxKind.TypeParameter)
      .filter((node) => isOurs(node.getSourceFile().fileName));
    const file = nodes.length === 0 ? "" : relative(ROOT, nodes[0].getSourceFile().fileName);
    return { name, nodes, file, key: `${file}#${nodes[0]?.pos}` };
  }
}

/** `export type *` also lists a module's functions and constants, which do not exist at run time. */
function isImportable({ name, nodes }) {
  const types = [SyntaxKind.InterfaceDeclaration, SyntaxKind.TypeAliasDeclaration];
  return name in built || nodes.every(({ kind }) => types.includes(kind));
}

/** A conditional or mapped type is a computation, of which an editor shows only the result. */
function isInternal({ name, nodes: [{ kind, type }] }) {
  if (INTERNAL_NAMES.test(name)) return true;
  const computations = [SyntaxKind.ConditionalType, SyntaxKind.MappedType];
  return kind === SyntaxKind.TypeAliasDeclaration && computations.includes(type.kind);
}

function isOurs(path) {
  return path.startsWith(ROOT) && !relative(ROOT, path).startsWith("node_modules");
}

function written({ name, nodes }) {
  const comment = nodes.map((node) => commentOf(holder(node), node.getSourceFile())).find(Boolean);
  // The last declaration of an overloaded function is the implementation signature, which callers cannot use.
  const isOverloaded = nodes.length > 1 && nodes.at(-1).body !== undefined;
  const shown = isOverloaded ? nodes.slice(0, -1) : nodes;
  const code = shown.map((node) => signature(node, node.getSourceFile())).join("\n");
  const text = comment === undefined ? "" : `${prose(comment)}\n\n`;
  return `### ${name}\n\n${text}\`\`\`typescript\n${code}\n\`\`\`\n`;
}

/** A constant's doc comment is attached to its statement. */
function holder(node) {
  return node.kind === SyntaxKind.VariableDeclaration ? node.parent.parent : node;
}

/** The entries by heading: the tasks, then the other entry points. */
function sectionsOf({ exported, subpaths }) {
  const sections = new Map([...TASKS.map(([task]) => [task, []]), ...subpaths]);
  for (const entry of exported)
    sections.get(TASKS.find(([, files]) => files.test(entry.file))[0]).push(entry);
  const names = [...sections.values()].flat().map(({ name }) => name);
  const order = [...MAX_USED.keys(), ...names.sort()];
  for (const entries of sections.values())
    entries.sort((a, b) => order.indexOf(a.name) - order.indexOf(b.name));
  return sections;
}

/** GitHub's anchors for all headings, in order: a repeated name gets a numeric suffix. */
function anchors(headings) {
  const counts = new Map();
  return headings.map((heading) => {
    const slug = heading
      .toLowerCase()
      .replaceAll(/[^\w\- ]/g, "")
      .replaceAll(" ", "-");
    const before = counts.get(slug) ?? 0;
    counts.set(slug, before + 1);
    return before === 0 ? slug : `${slug}-${before}`;
  });
}

function page(reference) {
  const sections = sectionsOf(reference);
  const headings = [...sections].flatMap(([heading, entries]) => [
    heading,
    ...entries.map(({ name }) => name),
  ]);
  // The page title and the contents heading come first.
  const links = anchors(["API reference", "Contents", ...headings]).slice(2);
  const mostUsed = [...MAX_USED].map(
    ([name, task]) => `| ${task} | [${name}](#${links[headings.indexOf(name)]}) |\n`,
  );
  const contents = [...sections].map(([heading, entries]) => {
    const [own, ...others] = links.splice(0, entries.length + 1);
    const names = entries.map(({ name }, at) => `[${name}](#${others[at]})`);
    return `- **[${heading}](#${own})**: ${names.join(", ")}\n`;
  });
  const bodies = [...sections].map(
    ([heading, entries]) => `\n## ${heading}\n\n${entries.map(written).join("\n")}`,
  );
  return `${HEAD}| To | See |\n| --- | --- |\n${mostUsed.join("")}\n## Contents\n\n${contents.join("")}${bodies.join("")}`;
}

const api = new API({ cwd: ROOT });
try {
  const snapshot = api.updateSnapshot({ openProjects: [`${ROOT}tsconfig.build.json`] });
  const reference = new Reference(snapshot.getProjects()[0]).read();
  const pages = {
    "api.md": page(reference),
    "api-types.md": TYPES_HEAD + reference.named.map(written).join("\n"),
  };
  for (const [name, text] of Object.entries(pages)) {
    if (process.argv.includes("--print")) process.stdout.write(text);
    else writeFileSync(`${ROOT}docs/${name}`, text);
  }
} finally {
  api.close();
}

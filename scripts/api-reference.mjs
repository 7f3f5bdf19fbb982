// Writes the API reference from the declarations and doc comments that the entry points export, read with the
// compiler's own API: docs/api.md has what api-selection.mjs selects, api-more.md the rest, and api-types.md what they mention.
//   node scripts/api-reference.mjs           writes the pages; needs a current build
//   node scripts/api-reference.mjs --print   prints them instead
import { writeFileSync } from "node:fs";
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import { SyntaxKind } from "typescript/unstable/ast";
import { API, SymbolFlags } from "typescript/unstable/sync";
import * as built from "../dist/index.js";
import { SELECTION } from "./api-selection.mjs";

const ROOT = fileURLToPath(new URL("../", import.meta.url));
/** Entry points besides index.ts, by the specifier that users import. Each gets one section. */
const SUBPATHS = new Map([
  ["mesh-30k/testing", "testing/index.ts"],
  ["mesh-30k/client", "client/node.ts"],
  ["mesh-30k/react", "client/react.ts"],
  ["mesh-30k/ai", "ai/index.ts"],
  ["mesh-30k/ai/react", "ai/react.ts"],
  ["mesh-30k/client/nats", "client/nats.ts"],
  ["mesh-30k/coordination", "coordination/index.ts"],
]);
const HEAD = `# API reference

What an app with kinds uses, in the order in which you meet it. [More of the API](api-more.md) has every other export, and
[Error codes](errors.md) the errors. A name that ends in \`Ms\` is in milliseconds. \`npm run api\` generates this page.

`;
const MORE_HEAD = `# More of the API

The exports that the [API reference](api.md) leaves out or shortens, by task. [Supporting types](api-types.md) has the other
declarations that they mention. \`npm run api\` generates this page.

`;
const TYPES_HEAD = `# Supporting types

The declarations in the [API reference](api.md) and [its second page](api-more.md) mention these, but they are not for import.
Types that serve only the compiler or the runtime are left out. \`npm run api\` generates this page.

## Declarations

`;
/** Files that describe the inside of a frozen file. The types that only they mention are left out. */
const OPAQUE_FILES = /^api\/mesh\/cut\.ts|actor-resource/;
/** Types that no program reads or writes: they check `defineKind` and `defineAgent`, or connect `attachMesh` to a mesh. */
const INTERNAL_NAMES =
  /^(Checked.*|ActionsOf|ActorTypes|AgentDefinition|PlainAction|AnyGenerator|KindAt|ReadyOf|ClientPort)$/;
/** The sections of api-more.md for index.ts. A name goes into the first whose pattern matches its file. */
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
      const entries = this.#exportsOf(file).filter(
        ({ key, name }) => known.get(key)?.name !== name,
      );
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

const codeBlock = (code) => `\`\`\`typescript\n${code}\n\`\`\`\n`;

/** A declaration's doc comment as Markdown, followed by a blank line; "" without one. */
function description(node) {
  const comment = commentOf(holder(node), node.getSourceFile());
  return comment === "" ? "" : `${prose(comment)}\n\n`;
}

/** A declaration with its description. An overload that is only for display loses the `this` that makes it so. */
function described(node) {
  const code = signature(node, node.getSourceFile()).replace("  this: never,\n", "");
  return description(node) + codeBlock(code);
}

/** An entry in full: each of its declarations or overloads, with its own description. */
function written({ name, nodes }) {
  // The last declaration of an overloaded function is the implementation signature, which callers cannot use.
  const isOverloaded = nodes.length > 1 && nodes.at(-1).body !== undefined;
  const shown = isOverloaded ? nodes.slice(0, -1) : nodes;
  const callable = shown.filter(({ parameters }) => parameters?.[0]?.name.text !== "this");
  return `### ${name}\n\n${(isOverloaded ? callable : shown).map(described).join("\n")}`;
}

/** An interface with only the members of these names, in that order. */
function withMembers(node, names) {
  const { text } = node.getSourceFile();
  const members = names.flatMap((wanted) => {
    const found = node.members.filter(({ name }) => name?.text === wanted);
    if (found.length === 0) throw new Error(`${node.name.text} has no member ${wanted}`);
    return found.map(({ pos, end }) => text.slice(pos, end));
  });
  const opening = text.slice(node.getStart(node.getSourceFile()), node.members.pos);
  return description(node) + codeBlock(`${opening}${members.join("")}\n}`);
}

/** The `part` of an entry that api-selection.mjs asks for, with a link to the whole at `anchor`. */
function shortened({ name, nodes: [first] }, part, anchor) {
  const link = (label) => `[${label}](api-more.md#${anchor})\n`;
  if (part === "description") return `### ${name}\n\n${description(first)}${link("Signature")}`;
  if (part === "first overload")
    return `### ${name}\n\n${described(first)}\n${link("All overloads")}`;
  return `### ${name}\n\n${withMembers(first, part)}\n${link("All members")}`;
}

/** A constant's doc comment is attached to its statement. */
function holder(node) {
  return node.kind === SyntaxKind.VariableDeclaration ? node.parent.parent : node;
}

/** The sections of api.md by heading. Each entry has the `part` to show, unless it is shown whole. */
function selectedSections({ exported, subpaths }) {
  const all = [...exported, ...subpaths.flatMap(([, entries]) => entries)];
  const select = ([name, part]) => {
    const entry = all.find((each) => each.name === name);
    if (entry === undefined) throw new Error(`api-selection.mjs: ${name} is not exported`);
    return { ...entry, part };
  };
  return new Map(
    SELECTION.map(({ heading, names }) => [heading, Object.entries(names).map(select)]),
  );
}

/** The sections of api-more.md by heading: the tasks, then the other entry points. Leaves out what api.md shows whole. */
function remainingSections({ exported, subpaths }, selected) {
  const sections = new Map([...TASKS.map(([task]) => [task, []]), ...subpaths]);
  for (const entry of exported)
    sections.get(TASKS.find(([, files]) => files.test(entry.file))[0]).push(entry);
  const whole = [...selected.values()].flat().filter(({ part }) => part === undefined);
  const remaining = (entries) =>
    entries
      .filter((entry) => !whole.some(({ key }) => key === entry.key))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  return new Map([...sections].map(([heading, entries]) => [heading, remaining(entries)]));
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

/** The anchors of a page with these sections: of each section by its heading, and of each entry by its key. */
function anchorsOf(sections) {
  const headings = [...sections].flatMap(([name, entries]) => [{ name, key: name }, ...entries]);
  const slugs = anchors(["Contents", ...headings.map(({ name }) => name)]).slice(1);
  return new Map(headings.map(({ key }, at) => [key, slugs[at]]));
}

/** A table of contents and the sections. `bodyOf(heading, entries)` returns a section's text. */
function page(sections, bodyOf) {
  const links = anchorsOf(sections);
  const contents = [...sections].map(([heading, entries]) => {
    const names = entries.map(({ name, key }) => `[${name}](#${links.get(key)})`);
    return `- **[${heading}](#${links.get(heading)})**: ${names.join(", ")}\n`;
  });
  const bodies = [...sections].map(
    ([heading, entries]) => `\n## ${heading}\n\n${bodyOf(heading, entries)}`,
  );
  return `## Contents\n\n${contents.join("")}${bodies.join("")}`;
}

/** The text of each page, by its file name. */
function pagesOf(reference) {
  const selected = selectedSections(reference);
  const remaining = remainingSections(reference, selected);
  const inFull = anchorsOf(remaining);
  const shown = (entry) =>
    entry.part === undefined ? written(entry) : shortened(entry, entry.part, inFull.get(entry.key));
  const introductions = new Map(SELECTION.map(({ heading, text }) => [heading, text]));
  const short = (heading, entries) =>
    `${introductions.get(heading)}\n\n${entries.map(shown).join("\n")}`;
  return {
    "api.md": HEAD + page(selected, short),
    "api-more.md": MORE_HEAD + page(remaining, (_, entries) => entries.map(written).join("\n")),
    "api-types.md": TYPES_HEAD + reference.named.map(written).join("\n"),
  };
}

const api = new API({ cwd: ROOT });
try {
  const snapshot = api.updateSnapshot({ openProjects: [`${ROOT}tsconfig.build.json`] });
  const reference = new Reference(snapshot.getProjects()[0]).read();
  for (const [name, text] of Object.entries(pagesOf(reference))) {
    if (process.argv.includes("--print")) process.stdout.write(text);
    else writeFileSync(`${ROOT}docs/${name}`, text);
  }
} finally {
  api.close();
}

// Writes docs/api.md from the declarations and doc comments that api-selection.mjs selects, read with the compiler's own API.
//   node scripts/api-reference.mjs           writes the page
//   node scripts/api-reference.mjs --print   prints it instead
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { SyntaxKind } from "typescript/ast";
import { API, SymbolFlags } from "typescript/sync";
import { SELECTION } from "./api-selection.mjs";

const ROOT = fileURLToPath(new URL("../", import.meta.url));
/** The entry points in which a selected name is looked up, in this order. */
const ENTRY_POINTS = [
  "index.ts",
  "testing/index.ts",
  "features/client/node.ts",
  "features/client/react.ts",
  "features/ai/index.ts",
  "features/ai/react.ts",
];
const HEAD = `# API reference

What an app with kinds uses, in the order in which you meet it. Your editor shows the other exports and members, from the package's
\`.d.ts\` files. [Error codes](errors.md) has the errors. A name that ends in \`Ms\` is in milliseconds. \`npm run docs:api\` generates this page.

`;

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

/** A function without its body, or a type with the comments of its members. */
function signature(node, source) {
  const text = (from, to) => source.text.slice(from, to).trimEnd();
  const start = node.getStart(source);
  if (node.kind === SyntaxKind.FunctionDeclaration) {
    const head = text(start, node.body?.pos ?? node.end).replace(/;$/, "");
    return `${head.replace(/^export async /, "export ")};`;
  }
  return text(start, node.end);
}

/** The declarations of the export with this name. */
function declarationsOf(project, name) {
  const { checker, program } = project;
  for (const file of ENTRY_POINTS) {
    const module = checker.getSymbolAtLocation(program.getSourceFile(`${ROOT}${file}`));
    const symbol = checker.getExportsOfModule(module).find((each) => each.name === name);
    if (symbol === undefined) continue;
    const target = symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    return target.declarations.map((handle) => handle.resolve(project));
  }
  throw new Error(`api-selection.mjs: ${name} is not exported`);
}

const codeBlock = (code) => `\`\`\`typescript\n${code}\n\`\`\`\n`;

/** A declaration's doc comment as Markdown, followed by a blank line; "" without one. */
function description(node) {
  const comment = commentOf(node, node.getSourceFile());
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
  return description(node) + codeBlock(`${opening}${members.join("")}\n  // …\n}`);
}

/** The `part` of an entry that api-selection.mjs asks for. */
function shown({ name, nodes, part }) {
  if (part === undefined) return written({ name, nodes });
  const [first] = nodes;
  if (part === "description") return `### ${name}\n\n${description(first).trimEnd()}\n`;
  return `### ${name}\n\n${part === "first overload" ? described(first) : withMembers(first, part)}`;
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

/** The page: a table of contents, and the sections. */
function pageOf(project) {
  const headings = SELECTION.flatMap(({ heading, names }) => [heading, ...Object.keys(names)]);
  const slugs = anchors(headings);
  const link = (heading) => `[${heading}](#${slugs[headings.indexOf(heading)]})`;
  const contents = SELECTION.map(
    ({ heading, names }) => `- **${link(heading)}**: ${Object.keys(names).map(link).join(", ")}\n`,
  );
  const sections = SELECTION.map(({ heading, text, names }) => {
    const entries = Object.entries(names).map(([name, part]) =>
      shown({ name, nodes: declarationsOf(project, name), part }),
    );
    return `\n## ${heading}\n\n${text}\n\n${entries.join("\n")}`;
  });
  return `${HEAD}## Contents\n\n${contents.join("")}${sections.join("")}`;
}

const api = new API({ cwd: ROOT });
try {
  const snapshot = api.createSnapshot({ openProjects: [`${ROOT}tsconfig.build.json`] });
  const page = pageOf(snapshot.getProjects()[0]);
  if (process.argv.includes("--print")) process.stdout.write(page);
  else writeFileSync(`${ROOT}docs/api.md`, page);
} finally {
  api.close();
}

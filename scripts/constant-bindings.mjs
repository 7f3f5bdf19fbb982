// A bundler plugin that lets V8 treat what the message path's chunks share as constants.
//
// V8 reloads and checks an imported or exported binding at every use, but compiles a module's own `const` into the code.
// So each chunk copies its imports into constants, and exports copies. That requires chunks without import cycles, and
// no `export let`.

const CHUNKS = [
  "words",
  "api",
  "thread",
  "assembly",
  "named",
  "named-worker",
  "named-agents",
  "main-services",
];

/** The replacement of a statement; undefined to keep it. */
function rewritten({ type, source, specifiers = [] }) {
  const names = [...new Set(specifiers.map(({ local }) => local.name))];
  if (names.length === 0) return undefined;
  if (type === "ImportDeclaration" && source.value.startsWith("./")) {
    const list = specifiers.map(({ imported, local }) => `${imported.name} as ${local.name}$in`);
    return `import { ${list} } from ${source.raw}; const ${names.map((name) => `${name} = ${name}$in`)};`;
  }
  if (type !== "ExportNamedDeclaration" || source) return undefined;
  const list = specifiers.map(({ exported, local }) => `${local.name}$out as ${exported.name}`);
  return `const ${names.map((name) => `${name}$out = ${name}`)}; export { ${list} };`;
}

export const constantBindings = {
  name: "constant-bindings",
  renderChunk(code, chunk) {
    if (!CHUNKS.includes(chunk.name)) return undefined;
    const { body } = this.parse(code);
    const variables = body.flatMap(({ kind, declarations }) =>
      kind === "let" ? declarations.map(({ id }) => id.name) : [],
    );
    let changed = code;
    for (const statement of body.toReversed()) {
      const live = statement.specifiers?.find(({ local }) => variables.includes(local.name));
      if (live)
        this.error(
          `${live.local.name} is exported and not constant: export a function that reads it`,
        );
      const text = rewritten(statement);
      if (text) changed = changed.slice(0, statement.start) + text + changed.slice(statement.end);
    }
    return { code: changed.replace(/^var (?=\S+ = class)/gm, "const "), map: null };
  },
};

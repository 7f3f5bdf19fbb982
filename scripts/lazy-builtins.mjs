// A bundler plugin that loads Node's own modules when they are needed.
//
// An `import` loads such a module at once, and also everything that its getters would load on demand. Each thread pays
// for that at its start, mostly for TLS, streams and WebCrypto that it never uses.
import { createRequire } from "node:module";

const PREFIX = "\0builtin:";
const require = createRequire(import.meta.url);

const LOADER = "\0builtin-loader.js";
/**
 * A Node without `getBuiltinModule` must still get as far as the version check. A CommonJS bundle of the package has no
 * `import.meta.url`.
 */
const LOADER_SOURCE = `import { createRequire } from "node:module";
  export const getBuiltin = (name) => process.getBuiltinModule?.(name) ?? createRequire(process.execPath)(name);`;

/** The modules that are loaded at the first call of a function. They are slow to load, and most starts call none. */
const LAZY =
  /^node:(child_process|crypto|fs\/promises|inspector|net|querystring|readline|tls|tty|v8|vm|zlib)$/;
/** Those that every thread has loaded already, and whose getters are costly. */
const LOADED = /^node:(fs|util)$/;

/** The source of a module with the same exports. The bundler drops those that are not used. */
function standIn(name) {
  const builtin = require(name);
  const exports = Object.keys(builtin).filter((key) => /^[a-z]\w*$/i.test(key));
  const lines = exports.map((key) => {
    const { value } = Object.getOwnPropertyDescriptor(builtin, key);
    const isFunction = typeof value === "function" && /^[a-z]/.test(key);
    // A function with properties of its own, such as the one that `promisify` reads, has to stay itself.
    const isPlain = isFunction && Reflect.ownKeys(value).every((own) => own in standIn);
    return isPlain
      ? `export const ${key} = (...args) => loadBuiltin().${key}(...args);`
      : `export const ${key} = /* @__PURE__ */ readBuiltin("${key}");`;
  });
  return `import { getBuiltin } from "${LOADER}";
    let loaded;
    const loadBuiltin = () => (loaded ??= getBuiltin("${name}"));
    const readBuiltin = (key) => loadBuiltin()[key];
    ${lines.join("\n")}`;
}

export const lazyBuiltins = {
  name: "lazy-builtins",
  resolveId(id, importer, { kind }) {
    if (id === LOADER) return id;
    const isReplaced = kind === "import-statement" && (LAZY.test(id) || LOADED.test(id));
    // One for each importer, so that what a module reads at once is read only by the threads that load that module.
    return isReplaced ? `${PREFIX}${id} ${importer}.js` : null;
  },
  load(id) {
    if (id === LOADER) return LOADER_SOURCE;
    return id.startsWith(PREFIX) ? standIn(id.slice(PREFIX.length, id.indexOf(" "))) : null;
  },
};

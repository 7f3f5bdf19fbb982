/** The exports that distinguish an agent module from a behavior. */
const MODULE_EXPORTS = ["default", "createAgent"];

/**
 * The exports of an imported agent module. For CommonJS, such as the output of `tsc`, Node makes `module.exports` the
 * default export and provides only the named exports that it can find in the source text.
 */
export function exportsOf(namespace: { readonly default?: unknown }): object {
  const inner = namespace.default;
  if (typeof inner !== "object" || inner === null || "receive" in inner) return namespace;
  return MODULE_EXPORTS.some((name) => name in inner) ? inner : namespace;
}

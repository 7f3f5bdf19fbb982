/** Exports by which an agent module is told from a behavior. */
const MODULE_EXPORTS = ["default", "createAgent"];

/**
 * The exports of an imported agent module. Of CommonJS, such as the output of `tsc`, Node gives `module.exports` as
 * the default export, and by name only what it can find in the source text.
 */
export function exportsOf(namespace: { readonly default?: unknown }): object {
  const inner = namespace.default;
  if (typeof inner !== "object" || inner === null || "receive" in inner) return namespace;
  return MODULE_EXPORTS.some((name) => name in inner) ? inner : namespace;
}

/** Process warnings about the user's code, which several threads may find. */

/** Maximum different warnings of one mesh. */
export const MAX_WARNINGS = 100;

const CONVERTED = "MESH_VALUE_CONVERTED";

const warned = new WeakMap<object, Set<string>>();

/** Emits a process warning once per mesh (identified by `plan`), and of lossy conversions only the first. Call it on main. */
export function warnOnce(plan: object, text: string, code: string = CONVERTED): void {
  const known = warned.get(plan) ?? new Set();
  const key = code === CONVERTED ? code : text;
  if (known.has(key) || known.size === MAX_WARNINGS) return;
  warned.set(plan, known.add(key));
  process.emitWarning(text, { code });
}

/** The parts of a named agent's name, `kind:key`. */

/** The kind of a name. A kind contains no colon; a key may. */
export function kindOfName(name: string): string {
  const colon = name.indexOf(":");
  return colon < 0 ? name : name.slice(0, colon);
}

/** The key of a name. */
export function keyOfName(name: string): string {
  return name.slice(name.indexOf(":") + 1);
}

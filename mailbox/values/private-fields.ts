/** Finds the instances that a copy of their properties would leave without their data. */

const COMMENTS_AND_STRINGS = /\/\*[\s\S]*?\*\/|\/\/.*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'/g;
/** What TypeScript, esbuild, Babel and SWC make of a private field for an older target. */
const COMPILED_FIELD =
  /__classPrivateField[GS]et\b|__private[GS]et\(|_classPrivateFieldInitSpec\(|_class_private_field_init\(/;

/** By prototype, because reading the source of a class is slow. */
const isPrivate = new WeakMap<object, boolean>();

const copyable = new WeakSet<object>();

/** Declares that the properties of a class of the runtime have all its data, although it has private fields or getters. */
export function allowCopies({ prototype }: { readonly prototype: object }): void {
  isPrivate.set(prototype, false);
  copyable.add(prototype);
}

/** Whether {@link allowCopies} was called for the class of `value`. */
export function allowsCopies(value: object): boolean {
  return copyable.has(Object.getPrototypeOf(value));
}

/** The name of the class of `value` if it has private fields, also inherited ones. */
export function classWithPrivateFields(value: object): string | undefined {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === null || isPrivate.get(prototype) === false) return undefined;
  const classes = classesOf(prototype);
  const hasSome = classes.some(({ source }) => hasPrivateField(source));
  isPrivate.set(prototype, hasSome);
  return hasSome ? classes[0].name || "an unnamed class" : undefined;
}

interface UserClass {
  readonly name: string;
  readonly source: string;
  /** Getters count as methods. */
  readonly hasMethods: boolean;
}

/** The classes of a prototype chain that are not built in. */
export function classesOf(first: object): readonly UserClass[] {
  const classes = [];
  for (let each: object | null = first; each !== null; each = Object.getPrototypeOf(each)) {
    const type: unknown = Object.getOwnPropertyDescriptor(each, "constructor")?.value;
    if (typeof type !== "function") continue;
    const source = Function.prototype.toString.call(type);
    if (/\{\s*\[native code\]\s*\}$/.test(source)) continue;
    const hasMethods = Object.getOwnPropertyNames(each).some((name) => name !== "constructor");
    classes.push({ name: type.name, source, hasMethods });
  }
  return classes;
}

/**
 * Whether a class has private instance fields. JavaScript has no reflection for them, so this reads the class's source.
 * Private methods and static fields are ignored, because storing an instance loses no data of theirs.
 */
function hasPrivateField(source: string): boolean {
  const code = source.replace(COMMENTS_AND_STRINGS, "");
  for (const [, name] of code.matchAll(/\.#([\p{ID_Continue}$]+)/gu)) {
    const member = `#${name.replaceAll("$", "\\$")}(?![\\p{ID_Continue}$])`;
    if (!new RegExp(`\\bstatic\\s*${member}|(?<!\\.)${member}\\s*\\(`, "u").test(code)) return true;
  }
  return COMPILED_FIELD.test(code);
}

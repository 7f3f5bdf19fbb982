/** What an instance has from its class, and its copy therefore lacks. It also runs in browsers. */

/** By the name of a member that a copy lacks, the rest of a sentence that says why and what to do. */
export type LostMembers = Readonly<Record<string, string>>;

/** Methods that convert a value class to a type that can be copied, the most exact first. */
const CONVERSIONS = ["toJSDate", "toDate", "toHexString", "toISOString", "toString"];

interface ClassMembers {
  readonly getters: readonly string[];
  readonly methods: readonly string[];
  readonly convertsToPrimitive: boolean;
}

const byPrototype = new WeakMap<object, ClassMembers>();
const NONE: ClassMembers = { getters: [], methods: [], convertsToPrimitive: false };

/** The getters and methods that `value` inherits, without those of `Object`. */
export function inheritedMembersOf(value: object): ClassMembers {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === null) return NONE;
  const members = byPrototype.get(prototype) ?? readMembers(prototype);
  byPrototype.set(prototype, members);
  return members;
}

function readMembers(first: object): ClassMembers {
  const getters: string[] = [];
  const methods: string[] = [];
  const seen = new Set(["constructor"]);
  let hasToPrimitive = false;
  for (let each = first; each !== null && !isRoot(each); each = Object.getPrototypeOf(each)) {
    hasToPrimitive ||= Object.hasOwn(each, Symbol.toPrimitive);
    for (const [name, { get, value }] of Object.entries(Object.getOwnPropertyDescriptors(each))) {
      if (seen.has(name)) continue;
      seen.add(name);
      if (get !== undefined) getters.push(name);
      else if (typeof value === "function") methods.push(name);
    }
  }
  return { getters, methods, convertsToPrimitive: hasToPrimitive || methods.includes("valueOf") };
}

/** Whether it is the `Object.prototype` of any realm. */
function isRoot(prototype: object): boolean {
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, "isPrototypeOf");
}

/** The name of an instance's class, for errors. */
export function classNameOf(value: object): string {
  // dayjs is published only minified.
  if ("$isDayjsObject" in value) return "Dayjs";
  return value.constructor?.name || "an unnamed class";
}

/**
 * If `value` stands for a date, number or id, as those of luxon, decimal.js and bson do: the rest of a sentence that
 * refuses it. A copy of its properties would compare, add and print as something else, without an error.
 */
export function valueClassProblem(value: object): string | undefined {
  if (!isValueClass(value)) return undefined;
  const { methods } = inheritedMembersOf(value);
  const conversion = CONVERSIONS.find((name) => methods.includes(name));
  const how = conversion === undefined ? "to a number, string or Date" : `with ${conversion}()`;
  return `is an instance of ${classNameOf(value)}, whose copy would not be a date, number or id; convert it ${how}`;
}

function isValueClass(value: object): boolean {
  const { methods, getters, convertsToPrimitive } = inheritedMembersOf(value);
  if (methods.length === 0 && !convertsToPrimitive) return false;
  // Built-in types, such as Date, Error and URL, have rules of their own.
  const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (value instanceof Error || (type !== "Object" && type in globalThis)) return false;
  if (convertsToPrimitive) return true;
  if (!methods.includes("toString")) return false;
  if (getters.includes("_bsontype") || "_bsontype" in value) return true;
  // A record may also have both methods, but its JSON is an object.
  return methods.includes("toJSON") && typeof Object(value).toJSON() !== "object";
}

const lostGetters = new WeakMap<ClassMembers, LostMembers>();

/** The getters that a copy of an instance lacks; undefined if it has none. */
export function lostGettersOf(value: object): LostMembers | undefined {
  const members = inheritedMembersOf(value);
  if (members.getters.length === 0) return undefined;
  // One object for each class, so that a payload has the texts only once.
  let lost = lostGetters.get(members);
  if (lost === undefined) {
    const problem = `is a getter of ${classNameOf(value)}, which is not copied; put its value into a plain object`;
    lost = Object.fromEntries(members.getters.map((name) => [name, problem]));
    lostGetters.set(members, lost);
  }
  return lost;
}

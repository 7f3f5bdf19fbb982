/** What a Zigbee device's `exposes` say about it, after the definitions of zigbee-herdsman-converters. */

/** One capability. A light, blind or the like has no `property`, and lists its fields as `features`. */
export interface Expose {
  readonly type: string;
  readonly property?: string;
  readonly access?: number;
  readonly value_on?: unknown;
  readonly features?: readonly Expose[];
}

/** The bits of `access`: the state has the field, `set` changes it, and `get` reads it. */
const [PUBLISHED, SETTABLE, GETTABLE] = [1, 2, 4];
/** Types by precedence: a thermostat or a blind may have a relay or a lamp too. Within a group, the first listed wins. */
const TYPE_GROUPS = [["climate"], ["cover", "lock"], ["light", "switch", "fan"]];
const STATE = /^state(_|$)/;

/** What a device mainly is. */
export function typeOf(exposes: readonly Expose[]): string {
  const types = exposes.filter((each) => !isSetting(each)).map(({ type }) => type);
  const main = TYPE_GROUPS.map((group) => types.find((type) => group.includes(type))).find(Boolean);
  if (main === "switch" && types.includes("fan")) return "fan";
  return main ?? (exposes.some(isPlainRelay) ? "switch" : "sensor");
}

/** Settings such as `window_detection` and `child_lock` may be listed as a switch or a lock. */
function isSetting({ type, features = [] }: Expose): boolean {
  if ((type !== "switch" && type !== "lock") || features.length === 0) return false;
  return !features.some(({ property = "" }) => STATE.test(property));
}

function isPlainRelay({ property = "", access = 0, value_on }: Expose): boolean {
  return STATE.test(property) && (access & SETTABLE) !== 0 && value_on === "ON";
}

/** Whether the device says that its state never has this field. */
export function isWriteOnly(exposes: readonly Expose[], field: string): boolean {
  const own = exposes.flatMap(fieldsIn).filter(({ property }) => property === field);
  return own.length > 0 && own.every(({ access = PUBLISHED }) => (access & PUBLISHED) === 0);
}

/** The field whose `get` makes the bridge publish `field`: itself, or the position of a blind. Undefined if there is none. */
export function fieldToGet(exposes: readonly Expose[], field: string): string | undefined {
  const fields = exposes.flatMap(fieldsIn);
  return [field, positionOf(field)].find((name) =>
    fields.some(({ property, access = 0 }) => property === name && (access & GETTABLE) !== 0),
  );
}

/** The position that belongs to a blind's `state` or `state_left`. Any other field is returned as it is. */
export function positionOf(field: string): string {
  return field.replace(STATE, "position$1");
}

function fieldsIn(expose: Expose): readonly Expose[] {
  return expose.property === undefined ? (expose.features ?? []) : [expose];
}

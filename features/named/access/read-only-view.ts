import { MeshError } from "../../../base/api/actor/errors.ts";
import type { StateCodec } from "../state/state-codec.ts";

/** A list of primitives up to this length is copied at each access, which costs less than remembering the copy. */
const SHORT_LENGTH = 16;

const isPrimitive = (value: unknown): boolean => typeof value !== "object" || value === null;

const unfrozen = (object: object): object => (Array.isArray(object) ? [...object] : { ...object });

/**
 * Gives read-only access to a live state through proxies. Only the parts that are read cost time, whereas a frozen copy
 * would process the whole state.
 */
export class ReadOnlyView implements ProxyHandler<object> {
  readonly #codec: StateCodec;
  #views: Map<object, unknown> | undefined;

  constructor(codec: StateCodec) {
    this.#codec = codec;
  }

  /**
   * Returns a read-only view of `value`. Changing the view throws; a Map, Set, Date or buffer is copied, so a change is
   * discarded.
   */
  of(value: unknown): unknown {
    if (isPrimitive(value)) return value;
    const object = value as object;
    const isPlain = Object.getPrototypeOf(object) === Object.prototype;
    if (isPlain && Object.isExtensible(object)) return new Proxy(object, this);
    const isList = Array.isArray(object);
    if (isList && object.length <= SHORT_LENGTH && object.every(isPrimitive))
      return Object.freeze(object.slice());
    this.#views ??= new Map();
    let view = this.#views.get(object);
    if (view !== undefined) return view;
    if (isPlain) view = this.#proxyOf(object);
    else if (!isList) view = this.#codec.clone(object);
    // Searching a list through a proxy takes a hundred times as long as in a copy.
    else view = object.every(isPrimitive) ? Object.freeze(object.slice()) : this.#proxyOf(object);
    this.#views.set(object, view);
    return view;
  }

  #proxyOf(object: object): object {
    // A proxy must return a frozen target's own members, and not views of them.
    const target = Object.isExtensible(object) ? object : unfrozen(object);
    return new Proxy(target, this);
  }

  get(target: object, key: string | symbol): unknown {
    const value: unknown = target[key as keyof object];
    if (isPrimitive(value)) return value;
    const own = Object.getOwnPropertyDescriptor(target, key);
    // A proxy must also return the original value of a property that is neither writable nor configurable.
    return own?.configurable === false && own.writable === false ? value : this.of(value);
  }

  set(): never {
    throw new MeshError("MESH_READ_ONLY", "allow cannot change the state; do that in an action");
  }

  defineProperty(): never {
    return this.set();
  }

  deleteProperty(): never {
    return this.set();
  }

  preventExtensions(): never {
    return this.set();
  }
}

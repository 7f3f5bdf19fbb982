import { MeshError } from "../../api/actor/errors.ts";
import type { StateCodec } from "../state/state-codec.ts";

/** A list of primitives up to this length is copied at each access, which costs less than remembering the copy. */
const SHORT_LENGTH = 16;

const isPrimitive = (value: unknown): boolean => typeof value !== "object" || value === null;

/** Shows a live state without letting it be changed. It costs what is read, where a frozen copy would cost the whole. */
export class ReadOnlyView implements ProxyHandler<object> {
  readonly #codec: StateCodec;
  #views: Map<object, unknown> | undefined;

  constructor(codec: StateCodec) {
    this.#codec = codec;
  }

  /** A change of the result throws, or for a Map, Set, Date or buffer is discarded. */
  of(value: unknown): unknown {
    if (isPrimitive(value)) return value;
    const object = value as object;
    if (Object.getPrototypeOf(object) === Object.prototype) return new Proxy(object, this);
    const isList = Array.isArray(object);
    if (isList && object.length <= SHORT_LENGTH && object.every(isPrimitive))
      return Object.freeze(object.slice());
    this.#views ??= new Map();
    let view = this.#views.get(object);
    if (view !== undefined) return view;
    if (!isList) view = this.#codec.clone(object);
    // Searching a list through a proxy takes a hundred times as long as in a copy.
    else view = object.every(isPrimitive) ? Object.freeze(object.slice()) : new Proxy(object, this);
    this.#views.set(object, view);
    return view;
  }

  get(target: object, key: string | symbol): unknown {
    return this.of(target[key as keyof object]);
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

import { thrownMessage } from "../../../../base/api/actor/error-details.ts";
import { InvalidOptionError } from "../../../../base/api/actor/errors.ts";
import { hasMembers, type RemoteKind } from "../../../../base/api/named/devices.ts";
import { keyOfName } from "../../../../base/api/named/name.ts";
import type { Callees } from "./device-calls.ts";
import type { Warn } from "./warnings.ts";

/** Tells the twins of this node's devices what happens to them. */
export class Twins {
  /** By kind and key, the keys of twins. By default a twin has the key of its device. */
  readonly keys: Map<string, ReadonlyMap<string, string>> = new Map();
  readonly #named: Callees;
  readonly #warn: Warn;
  /** The devices whose twins were last told `online`, by name. */
  readonly #online = new Map<string, RemoteKind>();
  #isClosed = false;

  constructor(named: Callees, warn: Warn) {
    this.#named = named;
    this.#warn = warn;
  }

  /** Throws InvalidOptionError for a `twin` that is no kind. Call it once the workers have started. */
  check(kinds: Iterable<RemoteKind>): void {
    const known = this.#named.kinds.flatMap(({ name, remote }) => (remote ? [] : name));
    const expected = `a kind of the kinds module (${known.join(", ") || "there is none"})`;
    for (const { name, twin } of kinds)
      if (twin !== undefined && !known.includes(twin))
        throw new InvalidOptionError(`remoteKinds.${name}.twin`, twin, expected);
  }

  online(kind: RemoteKind, name: string): void {
    if (kind.twin === undefined || this.#online.has(name)) return;
    this.#online.set(name, kind);
    void this.tell(kind, name, "online");
  }

  /** `hasMoved`: the device's sector has gone to another node, which speaks for it from now on. */
  offline(name: string, hasMoved: boolean): void {
    const kind = this.#online.get(name);
    this.#online.delete(name);
    if (kind !== undefined && !hasMoved) void this.tell(kind, name, "offline");
  }

  /** The mesh stops. `hasSuccessor`: other nodes take over its devices. A service is up without the mesh too. */
  close(hasSuccessor: boolean): void {
    for (const [name, kind] of this.#online)
      if (!hasMembers(kind)) this.offline(name, hasSuccessor);
    this.#isClosed = true;
  }

  /** Makes a one-way call if the twin has that action. Never rejects. */
  async tell(kind: RemoteKind, address: string, action: string, ...args: unknown[]): Promise<void> {
    const { kinds, port } = this.#named;
    const twin = kinds.find(({ name }) => name === kind.twin);
    if (twin?.actions[action] === undefined || this.#isClosed) return;
    const key = this.keys.get(kind.name)?.get(keyOfName(address)) ?? keyOfName(address);
    try {
      await port.call(twin.name, key, action, args, { oneWay: true }, { address });
    } catch (error) {
      const fields = { device: address, action, error: thrownMessage(error, 500) };
      this.#warn(fields, "a call to a device's twin was lost");
    }
  }
}

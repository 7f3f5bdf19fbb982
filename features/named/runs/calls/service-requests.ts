/** The keys of an action's requests to services. A run stores each key before it sends the request. */
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { RequestKey } from "../../../../base/api/named/devices.ts";
import type { KindEntry } from "../../catalog.ts";
import type { Run } from "../run.ts";
import { digestOf, type Entry } from "../stored/records.ts";

/** Whether the agents of a kind are HTTP services, which would run a repeated request again. */
export function isServiceKind(kind: KindEntry | undefined): boolean {
  return kind?.remote?.members !== undefined;
}

/** Whether an earlier attempt has started this entry's operation, and was cut off before its outcome. */
function wasCutOff({ attempts, endedMs }: Entry): boolean {
  return attempts > 0 && endedMs === undefined;
}

/** Gives one operation's request its key, and knows whether an earlier copy of the request may exist. */
export class RequestKeys {
  readonly #run: Run;
  /** Set while no copy has been sent with the key that this attempt has made. */
  #isNew = false;

  constructor(run: Run) {
    this.#run = run;
  }

  /** Adds a key to the entry, unless an earlier attempt has left its request unanswered. */
  prepare(entry: Entry): void {
    if (entry.requestKey === undefined && !wasCutOff(entry)) this.renew(entry);
  }

  /** Gives the entry a new key. */
  renew(entry: Entry): void {
    const createdMs = this.#run.wallMs();
    const id = digestOf(`${this.#run.id} ${entry.position} ${entry.attempts} ${createdMs}`);
    entry.requestKey = { id, createdMs };
    this.#isNew = true;
  }

  /** The key for the next copy of the request. Throws MESH_CALL_UNCERTAIN if an earlier copy had no key. */
  next(entry: Entry, target: string, action: string): RequestKey {
    this.prepare(entry);
    if (entry.requestKey === undefined) {
      const text = `${target} may have run ${action} for an earlier attempt of this run, and the request is not sent again; check the state of ${target} before you repeat it`;
      throw new MeshError("MESH_CALL_UNCERTAIN", text);
    }
    const isRepeat = !this.#isNew;
    this.#isNew = false;
    return { ...entry.requestKey, isRepeat };
  }
}

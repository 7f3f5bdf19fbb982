import { kindOfName } from "../../../base/api/named/name.ts";
import { NewerStateError, versionFeature } from "../calls/code-features.ts";
import type { KindEntry } from "../catalog.ts";
import { readHead } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";

/** The state in a whole record, migrated to the kind's version. Throws if that is impossible. */
export function stateInVersion(
  codec: StateCodec,
  { version, definition }: KindEntry,
  record: Buffer,
): unknown {
  const head = readHead(record);
  const stored = codec.decode(record.subarray(head.stateAt));
  if (head.version === version) return stored;
  const versions = `it has version ${head.version}, and the kind has version ${version}`;
  if (head.version > version)
    throw new NewerStateError(
      `a newer version of its kind stored it: ${versions}. Deploy that version again, or deploy this code with a version above ${head.version} and a migrate that converts back`,
      versionFeature(kindOfName(head.name), head.version),
    );
  if (definition.migrate === undefined)
    throw new Error(`${versions} but no migrate function; add one to the kind`);
  const state = definition.migrate(stored, head.version);
  if (state === undefined) throw new Error("migrate returned nothing; return the new state");
  return state;
}

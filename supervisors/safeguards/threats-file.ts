import { join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { CutGuards } from "../../base/api/mesh/cut.ts";
import { isRecord, parseJson } from "../../base/coordination/primitives/values.ts";
import { readIfPresent, replaceFile } from "../../base/platform/files/atomic-write.ts";

const FORMAT = 1;

/** What lasts until an operator lifts it. */
export interface StoredThreats extends Pick<CutGuards, "threats" | "suspended"> {
  /** The agents that are quarantined for those threats. */
  readonly quarantined: readonly string[];
}

/** Where a mesh without other nodes keeps its open threats. Several nodes keep their isolations in the shared store. */
export interface ThreatStore {
  /** Undefined if nothing was ever written. */
  read(): StoredThreats | undefined;
  write(stored: StoredThreats): void;
}

/** `threats.json` of a data directory. `read` throws MESH_THREATS_FILE for a bad file, and `write` the file system's errors. */
export function threatsFile(dataDir: string): ThreatStore {
  const path = join(dataDir, "threats.json");
  return {
    read(): StoredThreats | undefined {
      const text = readIfPresent(path);
      if (text === undefined) return undefined;
      const file = parseJson(text);
      if (isRecord(file) && file.format === FORMAT && isStored(file)) return file;
      throw new MeshError(
        "MESH_THREATS_FILE",
        `${path}: expected the open threats in format ${FORMAT}; deleting the file lifts them, and ends their quarantines`,
      );
    },

    write(stored: StoredThreats): void {
      replaceFile(path, Buffer.from(`${JSON.stringify({ format: FORMAT, ...stored })}\n`));
    },
  };
}

function isStored(file: object): file is StoredThreats {
  const { threats, suspended, quarantined } = file as Record<string, unknown>;
  return (
    Array.isArray(threats) &&
    threats.every((each) => typeof each?.id === "string" && typeof each.subject === "string") &&
    Array.isArray(suspended) &&
    suspended.every(Array.isArray) &&
    Array.isArray(quarantined) &&
    quarantined.every((each) => typeof each === "string")
  );
}

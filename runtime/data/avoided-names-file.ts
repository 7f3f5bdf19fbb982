import { join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { AvoidedRoute } from "../../base/api/mesh/operation-api.ts";
import { isRecord, parseJson } from "../../base/coordination/primitives/values.ts";
import { readIfPresent, replaceFile } from "../../base/platform/files/atomic-write.ts";
import type { AvoidedNamesStore } from "../../operations/orchestrator/avoided-names.ts";

const FORMAT = 1;

/** Keeps a single node's avoided names in `avoided.json` of its data directory. `read` throws MESH_ROUTES_FILE for a bad file. */
export function avoidedNamesFile(dataDir: string): AvoidedNamesStore {
  const path = join(dataDir, "avoided.json");
  return {
    read(): readonly AvoidedRoute[] {
      const text = readIfPresent(path);
      if (text === undefined) return [];
      const file = parseJson(text);
      const routes = isRecord(file) && file.format === FORMAT ? file.routes : undefined;
      if (Array.isArray(routes) && routes.every(isRoute)) return routes;
      throw new MeshError(
        "MESH_ROUTES_FILE",
        `${path}: expected the avoided agents in format ${FORMAT}; delete the file, and repeat your \`route avoid\` commands`,
      );
    },

    write(routes: readonly AvoidedRoute[]): void {
      replaceFile(path, Buffer.from(`${JSON.stringify({ format: FORMAT, routes })}\n`));
    },
  };
}

function isRoute(value: unknown): value is AvoidedRoute {
  return isRecord(value) && typeof value.target === "string" && typeof value.sinceMs === "number";
}

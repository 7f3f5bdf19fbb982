/** `--select` with several entries. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AgentSelection } from "../../base/api/mesh/operation-api.ts";
import { attempt, parseJson } from "../../base/coordination/primitives/values.ts";

/** The texts of a selection, which may be a JSON list. */
function textsOf(selection: AgentSelection): readonly string[] {
  const list = typeof selection === "string" ? parseJson(selection) : selection;
  const isList = Array.isArray(list) && list.every((entry) => typeof entry === "string");
  return isList ? list : [selection].flat();
}

/** The entries of a selection, split at commas. */
export function entriesOf(selection: AgentSelection): string[] {
  return textsOf(selection).flatMap((text) => text.split(",").map((entry) => entry.trim()));
}

/** Splits the texts that the mesh does not know as a whole, because a key or a capability may contain a comma. */
export function splitSelection(mesh: Mesh, selection: AgentSelection): AgentSelection {
  const isList = (text: string): boolean =>
    text.includes(",") && attempt(() => mesh.select(text)) === undefined;
  const entries = textsOf(selection).flatMap((text) => (isList(text) ? entriesOf(text) : text));
  return entries.length === 1 ? entries[0] : entries;
}

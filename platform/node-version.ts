import { MeshError } from "../api/actor/errors.ts";

/** The oldest supported release of Node, as in `engines` of package.json. */
export const MIN_NODE = "20.19";

/** Throws MESH_OLD_NODE on an older Node. Call it before loading code that such a Node cannot link. */
export function checkNodeVersion(): void {
  const { node } = process.versions;
  const [[major, minor], [minMajor, minMinor]] = [node, MIN_NODE].map((each) =>
    each.split(".").map(Number),
  );
  if (major > minMajor || (major === minMajor && minor >= minMinor)) return;
  throw new MeshError(
    "MESH_OLD_NODE",
    `mesh-30k requires Node ${MIN_NODE} or later, and this is Node ${node}; upgrade it`,
  );
}

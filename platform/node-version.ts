import { MeshError } from "../api/actor/errors.ts";

/** The oldest supported release of Node, as in `engines` of package.json. */
export const MIN_NODE = "20.19";

/** Whether this is the release `major.minor` of Node, or a later one. */
export function isNodeAtLeast(release: string): boolean {
  const [major, minor] = process.versions.node.split(".").map(Number);
  const [minMajor, minMinor] = release.split(".").map(Number);
  return major > minMajor || (major === minMajor && minor >= minMinor);
}

/** Throws MESH_OLD_NODE on an older Node. Call it before loading code that such a Node cannot link. */
export function checkNodeVersion(): void {
  if (isNodeAtLeast(MIN_NODE)) return;
  throw new MeshError(
    "MESH_OLD_NODE",
    `mesh-30k requires Node ${MIN_NODE} or later, and this is Node ${process.versions.node}; upgrade it`,
  );
}

import { MeshError } from "../api/actor/errors.ts";

/** The oldest supported release of Node, as in `engines` of package.json. */
export const MIN_NODE = "20.19";

/** The oldest supported release after Node 20. Those in between lack `zlib.crc32`, which Node 20 gained later. */
const MIN_LATER_NODE = "22.2";

/** Whether `version`, by default that of this Node, is the release `major.minor` or a later one. */
export function isNodeAtLeast(release: string, version: string = process.versions.node): boolean {
  const [major, minor] = version.split(".").map(Number);
  const [minMajor, minMinor] = release.split(".").map(Number);
  return major > minMajor || (major === minMajor && minor >= minMinor);
}

/** The release to which this version of Node must be upgraded; undefined if it is supported. */
export function requiredNode(version: string): string | undefined {
  const minimum = isNodeAtLeast("21.0", version) ? MIN_LATER_NODE : MIN_NODE;
  return isNodeAtLeast(minimum, version) ? undefined : minimum;
}

/** Throws MESH_OLD_NODE on an older Node. Call it before loading code that such a Node cannot link. */
export function checkNodeVersion(): void {
  const required = requiredNode(process.versions.node);
  if (required === undefined) return;
  throw new MeshError(
    "MESH_OLD_NODE",
    `mesh-30k requires Node ${required} or later, and this is Node ${process.versions.node}; upgrade it`,
  );
}

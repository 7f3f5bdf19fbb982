import { MeshError } from "../api/actor/errors.ts";

/** The oldest supported major version of Node, as in `engines` of package.json. */
export const MIN_NODE = 26;

/** Whether a version such as `process.versions.node` is supported. Bun and Deno give that of the Node they imitate. */
export function isSupportedNode(version: string): boolean {
  return Number.parseInt(version, 10) >= MIN_NODE;
}

/** Throws MESH_OLD_NODE on an older Node. Call it before loading code that such a Node cannot link. */
export function checkNodeVersion(): void {
  if (isSupportedNode(process.versions.node)) return;
  throw new MeshError(
    "MESH_OLD_NODE",
    `mesh-30k requires Node ${MIN_NODE} or later, and this is Node ${process.versions.node}; upgrade it`,
  );
}

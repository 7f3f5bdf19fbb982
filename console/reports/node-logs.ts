/** Collects the logs of the nodes that may have lines about a name. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { Nodes } from "../../base/api/mesh/node-api.ts";
import type { LogEntry } from "../../base/api/services/log-api.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { codeOf } from "../terminal/exit.ts";

/** The recent lines of one node. */
export interface NodeLog {
  /** Undefined for this node. */
  readonly node?: string;
  readonly entries: readonly LogEntry[];
  /** If the node did not answer: a line that says so. */
  readonly silence?: LogEntry;
}

/**
 * A child or a worker is only in the log of its own node. Any other agent may have run on each node. Without a name, only
 * this node's log is read.
 */
export async function logsAbout(mesh: Mesh, about: string | undefined): Promise<NodeLog[]> {
  const { nodes, topology } = mesh;
  if (nodes === undefined || about === undefined || /^worker-\d/.test(about))
    return [{ entries: mesh.logs() }];
  const child = parseChildAddress(topology, about);
  if (child !== undefined)
    return [child.node === undefined ? { entries: mesh.logs() } : await logOf(nodes, child.node)];
  const { nodes: live, lost } = nodes.status();
  const others = [...live.filter(({ here }) => !here), ...lost.filter((node) => !node.isTakenOver)];
  const remote = await Promise.all(others.map(({ name }) => logOf(nodes, name)));
  return [{ entries: mesh.logs() }, ...remote];
}

/** A silent node does not fail the command, because the lines of the others may explain its silence. */
async function logOf(nodes: Nodes, node: string): Promise<NodeLog> {
  try {
    return { node, entries: await nodes.logsOf(node) };
  } catch (error) {
    if (codeOf(error) !== "MESH_NODE_SILENT") throw error;
    const message = `node ${node} does not answer, so its lines are missing`;
    return { node, entries: [], silence: warningLine(message, { node }) };
  }
}

/** A line of the command itself, which says what its answer lacks. */
export function warningLine(message: string, fields: LogEntry["fields"] = {}): LogEntry {
  return { timeMs: systemClock.dateMs(), level: "warn", thread: "logs", message, fields };
}

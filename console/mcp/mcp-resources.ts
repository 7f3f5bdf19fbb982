/**
 * The MCP resources of a mesh:
 *
 *   mesh://status                                     as `status --json`
 *   mesh://kpis                                       as `kpis --json`
 *   mesh://sector/sector-7                            as `inspect sector-7 --json`, and so on
 *   mesh://cluster/sector-7/cluster-4
 *   mesh://agent/sector-7/cluster-4/agent-12          or spawned-3, or lamp:porch
 *
 * Sectors and clusters are listed. Agents are too many to list, so clients find them by completion.
 */
import { attempt } from "../../base/coordination/primitives/values.ts";
import { addresses } from "../command/completion.ts";
import type { Size } from "../command/mesh-connection.ts";
import { ConsoleError } from "../terminal/exit.ts";

/** Page size of the resource list and of completions. */
export const PAGE = 100;
/** Maximum resources listed across all pages. */
export const MAX_LISTED = 2_000;

const MIME_TYPE = "application/json";

/** An MCP resource. */
export interface McpResource {
  readonly uri: string;
  readonly name: string;
  readonly description: string;
  readonly mimeType: string;
}

/** An MCP resource template. */
export interface McpTemplate extends Omit<McpResource, "uri"> {
  readonly uriTemplate: string;
}

/** The kinds of address, from one level to three. */
const KINDS: readonly { name: string; address: RegExp; help: string }[] = [
  { name: "sector", address: /^sector-\d+$/, help: "A sector, such as sector-7" },
  {
    name: "cluster",
    address: /^(sector-\d+\/cluster-\d+|(?!sector-|spawned-)[A-Za-z_][\w-]*)$/,
    help: "A cluster, such as sector-7/cluster-4",
  },
  {
    name: "agent",
    address:
      /^(sector-\d+\/cluster-\d+\/agent-\d+|spawned-\d+|(?!sector-)[\w-]+\/[^/]+|[^/:]+:.*)$/s,
    help: "An agent, such as sector-7/cluster-4/agent-12 or lamp:porch (percent-encoded): state, current message, queue, restarts",
  },
];

const WHOLE: readonly McpResource[] = [
  {
    uri: "mesh://status",
    name: "status",
    description: "Mesh status: agents, sectors, impedance, mode, workers",
    mimeType: MIME_TYPE,
  },
  {
    uri: "mesh://kpis",
    name: "kpis",
    description: "Success, arrival, prediction, conflicts, availability, recovery",
    mimeType: MIME_TYPE,
  },
];

/** One resource template for each kind of address. */
export const TEMPLATES: readonly McpTemplate[] = KINDS.map(({ name, help }) => ({
  // `+` lets an address keep its slashes.
  uriTemplate: `mesh://${name}/{+address}`,
  name,
  description: help,
  mimeType: MIME_TYPE,
}));

/** A page of the resource list and the next cursor. Throws ConsoleError for an invalid cursor. */
export function listResources(
  size: Size,
  cursor = "0",
): { readonly resources: McpResource[]; readonly nextCursor?: string } {
  const clusters = size.sectors * size.clustersPerSector;
  const total = Math.min(WHOLE.length + size.sectors + clusters, MAX_LISTED);
  const from = Number(cursor);
  if (!/^\d{1,5}$/.test(cursor) || from % PAGE !== 0 || from > total)
    throw new ConsoleError(
      "CONSOLE_CURSOR",
      `cursor: expected a cursor from this list, got ${cursor}`,
    );
  const until = Math.min(from + PAGE, total);
  const resources = Array.from({ length: until - from }, (_, i) => resourceAt(from + i, size));
  return until < total ? { resources, nextCursor: String(until) } : { resources };
}

function resourceAt(place: number, size: Size): McpResource {
  if (place < WHOLE.length) return WHOLE[place];
  const sector = place - WHOLE.length;
  if (sector < size.sectors) return resourceOf("sector", `sector-${sector + 1}`);
  const cluster = sector - size.sectors;
  const inSector = (cluster % size.clustersPerSector) + 1;
  const ofSector = Math.floor(cluster / size.clustersPerSector) + 1;
  return resourceOf("cluster", `sector-${ofSector}/cluster-${inSector}`);
}

function resourceOf(kind: "sector" | "cluster", address: string): McpResource {
  const uri = `mesh://${kind}/${address}`;
  return { uri, name: address, description: `Details of ${address}`, mimeType: MIME_TYPE };
}

/** The command and arguments that read a resource; undefined if the URI is unknown. */
export function readingOf(
  uri: string,
): { readonly command: string; readonly args: Record<string, unknown> } | undefined {
  const whole = WHOLE.find((known) => known.uri === uri);
  if (whole !== undefined) return { command: whole.name, args: {} };
  const [, kindName, written] = /^mesh:\/\/(\w+)\/(.{1,2000})$/.exec(uri) ?? [];
  const kind = KINDS.find(({ name }) => name === kindName);
  const address = attempt(() => decodeURIComponent(written ?? ""));
  if (kind === undefined || address === undefined || !kind.address.test(address)) return undefined;
  return { command: "inspect", args: { address } };
}

/** Completes the address of a template, one level at a time. */
export function completions(uriTemplate: string, fragment: string, size: Size): string[] {
  const depth = TEMPLATES.findIndex((template) => template.uriTemplate === uriTemplate) + 1;
  const level = fragment.split("/").length;
  if (level > depth) return [];
  const deeper = level < depth ? "/" : "";
  return addresses(fragment, size)
    .filter((address) => address.startsWith(fragment) && address !== "orchestrator")
    .map((address) => `${address}${deeper}`);
}

/** `keys`: creates, lists, renews and revokes the identities of a mesh. */

import { MeshError, UnknownActorError } from "../../../base/api/actor/errors.ts";
import {
  addressOf,
  agentsInScope,
  expectedAgent,
  withoutTreeName,
  withTreeName,
} from "../../../base/coordination/topology/address.ts";
import type { IndexRange } from "../../../base/coordination/topology/placement.ts";
import { createTopology, type Topology } from "../../../base/coordination/topology/topology.ts";
import { systemClock } from "../../../base/platform/clock.ts";
import { fingerprintOf } from "../../../base/trust/crypto/identity.ts";
import { hasKeys, keyPaths } from "../../../base/trust/keys/key-files.ts";
import { type KeyProgress, KeyStore } from "../../../base/trust/keys/key-store.ts";
import { type OperationsMet, operationsMet } from "../../command/blast-radius.ts";
import {
  type Arguments,
  type Asker,
  type MeshCommand,
  meshCommand,
} from "../../command/command.ts";
import { NO_IDENTITY } from "../../command/name-sorts.ts";
import {
  addressArgument,
  choiceArgument,
  countOption,
  flagOption,
} from "../../command/parameters.ts";
import { isChildName, needsTree, text } from "../../command/values.ts";
import { usageError } from "../../terminal/exit.ts";
import { formatCount, formatNumber } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { type Columns, tableOf } from "../../terminal/table.ts";
import { keptReserve, type StartingSize } from "./reserve.ts";

const ACTIONS = ["init", "list", "rotate", "revoke"] as const;
/** Maximum identities listed individually. Above this, only counts are shown. */
const MAX_LISTED = 1_000;

const UNUSED = "The running mesh was started without these keys: restart it to use them";

/** Maximum still-revoked scopes listed by name. */
const MAX_NAMED = 5;
const NOBODY = { agents: 0, by: [] };

const COLUMNS: Columns<Listed> = {
  IDENTITY: ({ address }) => address,
  FINGERPRINT: ({ fingerprint }) => fingerprint,
  SERIAL: { right: ({ serial }) => String(serial) },
  UNTIL: ({ notAfterMs }) => new Date(notAfterMs).toISOString(),
  STATE: ({ state }) => state,
};

/** What `keys --json` prints. */
interface Outcome extends Partial<OperationsMet> {
  readonly action: (typeof ACTIONS)[number];
  readonly dryRun: boolean;
  readonly folder: string;
  readonly scope: string;
  /** Hexadecimal; null where a dry run has not made one. */
  readonly meshId: string | null;
  /** Fingerprint of the root key, which outside verifiers pin. */
  readonly root: string | null;
  readonly sectors: number;
  /** Agents that the scope names. */
  readonly agents: number;
  readonly states: Readonly<Record<Listed["state"], number>>;
  /** Agents that stay revoked after a rotation, and the revoked scopes. Passing one to `rotate` reinstates it. */
  readonly staying: { readonly agents: number; readonly by: readonly string[] };
  /** Sequence number of the revocation list; 0 if nothing was ever revoked. */
  readonly revocations: number;
  /** When a running mesh next renews keys, ms since 1970; null if none are issued. */
  readonly nextRotationMs: number | null;
  /** The running mesh was started without these keys and must be restarted to use them. */
  readonly unused: boolean;
  readonly identities: readonly Listed[];
}

interface Listed {
  readonly address: string;
  readonly fingerprint: string;
  readonly serial: number;
  readonly notAfterMs: number;
  readonly state: "valid" | "due" | "expired" | "revoked";
}

const PARAMETERS = {
  action: choiceArgument(ACTIONS, "init, list (default), rotate or revoke"),
  scope: addressArgument(
    text("`all` or an address").optional(),
    "all (default, except for revoke), or a sector, cluster or agent",
    NO_IDENTITY,
  ),
  sectors: countOption(1, 65_536, "init without a mesh: sectors (default: 100)"),
  clusters: countOption(1, 65_536, "init without a mesh: clusters per sector (default: 10)"),
  agents: countOption(1, 1_000, "init without a mesh: agents per cluster (default: 30)"),
  dryRun: flagOption("show what would be affected, without changing anything"),
};
type Given = Arguments<typeof PARAMETERS>;
type Asked = Pick<Outcome, "action" | "dryRun" | "folder" | "scope">;

/** `keys [init|list|rotate [SCOPE]|revoke SCOPE]`. */
export const keysCommand: MeshCommand = meshCommand({
  name: "keys",
  help: "Create, list, rotate and revoke agent identities.",
  details:
    "The files are under keys/ in the data directory. Certificates are public. Seeds are encrypted with " +
    "AES-256-GCM, using the passphrase in MESH_KEYS_PASSPHRASE or else the key file named by MESH_KEYS_FILE " +
    "(default: keys/seal.key, created by init and readable only by its owner; keep it on another disk). Rotation " +
    "issues new keys, and the old ones stay valid until they expire. Unless trust is off, a running mesh rotates " +
    "keys automatically on their twentieth day. Revocation takes effect immediately and lasts until rotate names " +
    "the revoked scope: rotating a sector does not reinstate an agent that was revoked individually. A mesh " +
    "started before init, or with trust off, does not use the keys, and revoke fails until you restart it with " +
    "trust. Works without a running mesh. Sizes come from the mesh, or from --sectors, --clusters and --agents. " +
    "Keys created before the first start leave no capacity to add agents (`scale`), so prefer to create them " +
    "while the mesh runs.",
  parameters: PARAMETERS,
  examples: [
    "keys init",
    "keys list sector-7",
    "keys rotate sector-7 --dry-run",
    "keys revoke sector-7/cluster-4/agent-12",
  ],
  changes: ({ action, dryRun }) => dryRun !== true && action !== undefined && action !== "list",
  destroys: true,
  check: ({ action, scope, sectors, clusters, agents }, refuse) => {
    if (action === "revoke" && scope === undefined)
      refuse("revoke: expected an address or `all`, got nothing", "scope");
    if (action === "init" && scope !== undefined)
      refuse("init creates all identities and takes no scope", "scope");
    if (action !== "init" && (sectors ?? clusters ?? agents) !== undefined)
      refuse("--sectors, --clusters and --agents apply only to init");
  },
  run: async ({ mesh, tell }, args): Promise<Outcome> => {
    if (mesh.dataDir === undefined)
      throw usageError("keys", "this mesh has no data directory: start it with --data");
    const isUsed = mesh.trust?.status().kept === true;
    if (args.action === "revoke" && args.dryRun !== true && !isUsed && hasKeys(mesh.dataDir))
      throw new MeshError(
        "MESH_KEYS",
        "keys: nothing was revoked: this mesh was started without these keys and trusts all of its agents; " +
          "restart it with trust enabled, then revoke",
      );
    const outcome = await act(mesh.dataDir, args, { env: process.env, tell }, mesh.topology);
    const changed = args.action !== undefined && args.action !== "list" && args.dryRun !== true;
    if (changed) mesh.trust?.refresh();
    // Messages from a revoked agent are refused immediately, even in the middle of an operation.
    const met = args.action === "revoke" && outcome.dryRun && operationsMet(mesh, [outcome.scope]);
    return { ...outcome, unused: !isUsed && outcome.meshId !== null, ...met };
  },
  withoutMesh: async (dataDir, args, asker) => {
    const { scope = "all" } = args;
    if (isChildName(scope)) throw usageError("keys", `scope: ${NO_IDENTITY.child}`, "scope");
    if (scope === "all" || !needsTree(scope)) return act(dataDir, args, asker);
    const { storedTopology } = await import("./stored-topology.ts");
    const stored = await storedTopology(dataDir);
    return act(
      dataDir,
      { ...args, scope: stored ? withTreeName(stored, scope) : scope },
      asker,
      stored,
    );
  },
  render: renderOutcome,
});

async function act(
  dataDir: string,
  given: Given,
  { env, tell }: Asker,
  mesh?: Topology,
): Promise<Outcome> {
  const { action = "list", dryRun = false, scope = "all" } = given;
  const asked = { action, dryRun, folder: keyPaths(dataDir).folder, scope };
  const progress: KeyProgress = (made, total) =>
    tell?.(`${formatNumber(made)} of ${formatNumber(total)} identities`);
  if (action === "init") {
    const shape = mesh ?? shapeOfNext(dataDir, given);
    const topology = keyedTopology(shape);
    if (dryRun) return withoutKeys(asked, topology);
    const store = await KeyStore.init(dataDir, shape, env, progress);
    return outcomeOf(store, asked, rowsOf(topology, "all"));
  }
  // Only `list` works before the keys exist.
  if (action === "list" && !hasKeys(dataDir)) return withoutKeys(asked, { sectors: 0, agents: 0 });
  const store = KeyStore.open(dataDir, env);
  const topology = keyedTopology(store.identities.shape);
  const rows = rowsOf(topology, scope, mesh);
  const named = (address: string): string => (mesh ? withTreeName(mesh, address) : address);
  const { agents, by } = action === "rotate" ? store.staying(rows) : NOBODY;
  const staying = { agents, by: by.map((revoked) => named(scopeOf(topology, revoked))) };
  if (action === "rotate" && !dryRun) await store.rotate(rows, progress);
  if (action === "revoke" && !dryRun) store.revoke(rows);
  const outcome = outcomeOf(store, asked, rows);
  const identities = outcome.identities.map((each) => ({ ...each, address: named(each.address) }));
  return { ...outcome, identities, staying };
}

/** The topology of the next mesh to start, including any growth reserve stored in the data directory. */
function shapeOfNext(dataDir: string, given: Given): StartingSize {
  const size = {
    sectors: given.sectors ?? 100,
    clustersPerSector: given.clusters ?? 10,
    agentsPerCluster: given.agents ?? 30,
  };
  return createTopology({ ...size, growth: keptReserve(size, dataDir) ?? 0 });
}

/** The topology whose agents have the keys of this size. */
export function keyedTopology(size: StartingSize): Topology {
  const { sectors, clustersPerSector, agentsPerCluster } = size;
  return createTopology({ sectors, clustersPerSector, agentsPerCluster, spawnCapacity: 0 });
}

/** The rows of the agents that a scope names. The keys know only rows, so a name of the tree needs the topology of the `mesh`. */
function rowsOf(topology: Topology, scope: string, mesh?: Topology): IndexRange {
  const rows = agentsInScope(topology, mesh ? withoutTreeName(mesh, scope) : scope);
  if (rows !== undefined) return rows;
  if (mesh?.tree !== undefined && needsTree(scope))
    throw new UnknownActorError(scope, `a cluster, or ${expectedAgent(mesh, scope)}`);
  const size = `${topology.sectors} × ${topology.clustersPerSector} × ${topology.agentsPerCluster}`;
  const expected = `expected all, or a sector, cluster or agent of ${size}`;
  const advice =
    mesh || !needsTree(scope) ? "" : "; a name of a tree needs a mesh that has run here";
  throw usageError("keys", `scope: ${expected}, got ${JSON.stringify(scope)}${advice}`, "scope");
}

/** The scope that names these rows: the inverse of {@link rowsOf}. */
function scopeOf(topology: Topology, { from, to }: IndexRange): string {
  const { agents, agentsPerCluster, leadBase, coordinatorBase, agentsPerSector } = topology;
  const length = to - from;
  if (length === agents) return "all";
  if (length === 1) return addressOf(topology, from);
  if (length === agentsPerCluster) return addressOf(topology, leadBase + from / length);
  return addressOf(topology, coordinatorBase + from / agentsPerSector);
}

/** The outcome for a directory without keys: an empty list, or what `init` would create. */
function withoutKeys(
  asked: Asked,
  { sectors, agents }: Pick<Topology, "sectors" | "agents">,
): Outcome {
  const states = { valid: 0, due: 0, expired: 0, revoked: 0 };
  const none = { meshId: null, root: null, revocations: 0, nextRotationMs: null, unused: false };
  const what = { ...asked, dryRun: asked.action === "init", scope: "all", sectors, agents, states };
  return { ...what, ...none, staying: NOBODY, identities: [] };
}

function outcomeOf(store: KeyStore, asked: Asked, rows: IndexRange): Outcome {
  const nowMs = systemClock.dateMs();
  const topology = keyedTopology(store.identities.shape);
  const states = { valid: 0, due: 0, expired: 0, revoked: 0 };
  const identities: Listed[] = [];
  const isListed = asked.action === "list" && rows.to - rows.from <= MAX_LISTED;
  for (let row = rows.from; row < rows.to; row++) {
    const state = store.states.worthOf(row, nowMs);
    states[state]++;
    if (!isListed) continue;
    const { certificate } = store.stateOf(row, nowMs);
    const { serial, notAfterMs, publicKey } = certificate;
    const fingerprint = fingerprintOf(publicKey);
    identities.push({ address: addressOf(topology, row), fingerprint, serial, notAfterMs, state });
  }
  return {
    ...asked,
    meshId: Buffer.from(store.identities.meshId).toString("hex"),
    root: fingerprintOf(store.rootKey),
    sectors: topology.sectors,
    agents: rows.to - rows.from,
    states,
    staying: NOBODY,
    revocations: store.revoked.number,
    nextRotationMs: store.states.nextRotationMs,
    unused: false,
    identities,
  };
}

function renderOutcome(outcome: Outcome, style: Style): string {
  const { action, dryRun, scope, agents, staying, folder, root, meshId } = outcome;
  const many = formatCount(agents - staying.agents, "identity", "identities");
  if (dryRun && action !== "list") {
    const what = { init: "create", rotate: "renew", revoke: "revoke" }[action];
    const plan = `Would ${what} ${many} (${scope}) in ${folder}; nothing was done`;
    return [plan, ...stayingLines(outcome, style), ...(outcome.notes ?? [])].join("\n");
  }
  if (meshId === null) return `no keys in ${folder}: create them with keys init, or restore them`;
  const next = new Date(outcome.nextRotationMs ?? 0).toISOString();
  const facts = [
    `mesh ${meshId}`,
    `root ${root}`,
    statesOf(outcome),
    `next rotation ${next}, if the mesh is running with trust enabled`,
    ...(outcome.unused ? [style.yellow(UNUSED)] : []),
  ];
  if (action === "list") {
    const page = tableOf(outcome.identities, "", style, COLUMNS);
    return [...(outcome.identities.length > 0 ? [page] : []), many, ...facts].join("\n");
  }
  const done = { init: "Created", rotate: "Renewed", revoke: "Revoked" }[action];
  const after =
    action === "revoke"
      ? [`To reinstate them: mesh-30k keys rotate ${scope}`]
      : stayingLines(outcome, style);
  return [`${style.green(done)} ${many} (${scope}) in ${folder}`, ...facts, ...after].join("\n");
}

function stayingLines({ staying: { agents, by } }: Outcome, style: Style): string[] {
  if (agents === 0) return [];
  const more = by.length > MAX_NAMED ? ` and ${formatNumber(by.length - MAX_NAMED)} more` : "";
  return [
    style.yellow(
      `${formatCount(agents, "agent", "agents")} still revoked: ${by.slice(0, MAX_NAMED).join(", ")}${more}`,
    ),
    "To reinstate them: mesh-30k keys rotate, with one of these",
  ];
}

function statesOf({ states }: Outcome): string {
  const parts = Object.entries(states).filter(([, count]) => count > 0);
  return parts.map(([state, count]) => `${formatNumber(count)} ${state}`).join(", ");
}

/** The names of the options of `createMesh`, at every depth that has no reader of its own. */

import {
  knownOptions,
  type OptionTable,
  type TableOf,
} from "../../base/api/actor/known-options.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { REMOVED_OPTIONS } from "../../base/api/mesh/removed-options.ts";
import { POLICY_OPTIONS } from "../../supervisors/policies.ts";

const NAMES: TableOf<MeshOptions> = {
  agent: true,
  kinds: true,
  remoteKinds: true,
  maxActive: true,
  llm: true,
  agentOptions: "data",
  topology: {
    total: true,
    sectors: true,
    clustersPerSector: true,
    agentsPerCluster: true,
    spawnCapacity: true,
    growth: true,
    named: true,
    classes: true,
    classOf: true,
    tree: true,
    refs: true,
  },
  tree: true,
  treeChanges: true,
  from: true,
  workers: true,
  mailbox: { maxMessages: true, maxBytes: true, overflow: true },
  maxPayloadBytes: true,
  custodyBytes: true,
  overflowBytes: true,
  maxDeliveries: true,
  heartbeatMs: true,
  watchdogMs: true,
  supervision: { ...POLICY_OPTIONS, regions: true },
  predictor: true,
  restart: true,
  dataDir: true,
  store: {
    url: true,
    password: true,
    passwordFile: true,
    node: true,
    connections: true,
    agents: true,
  },
  backups: { to: true, cron: true, timeZone: true, keep: true },
  alerts: true,
  fresh: true,
  dataWaitMs: true,
  control: true,
  checkpointMs: true,
  trust: true,
  nodes: {
    join: true,
    name: true,
    mesh: true,
    leaseMs: true,
    expected: true,
    patienceMs: true,
    drainMs: true,
    upgradeDelayMs: true,
    frames: true,
    sharedStore: true,
    secret: true,
    credentials: true,
    user: true,
    password: true,
    token: true,
    tls: { ca: true, cert: true, key: true },
  },
  log: true,
  logFile: "string",
  logBodies: true,
  breakers: true,
  schedules: true,
  operators: { approve: "function", preserve: "function" },
  watch: { windowMs: true },
  seed: true,
  signal: true,
  onProgress: "function",
};

/** Wrong names that spelling distance would not match, mapped to the intended option. */
const MEANT: ReadonlyMap<string, string> = new Map([
  ["options.agents", "topology.total"],
  ["topology.agents", "total"],
  ["options.threads", "workers"],
]);

/** The options as plain objects. Throws InvalidOptionError for an unknown one, and for null. */
export function knownMeshOptions(options: MeshOptions): MeshOptions {
  return knownOptions("options", options, NAMES as OptionTable, (name, field) => {
    if (field === "options" && REMOVED_OPTIONS.has(name)) return REMOVED_OPTIONS.get(name);
    const meant = MEANT.get(`${field}.${name}`) ?? (field === "options" && nestedPathOf(name));
    return meant ? `did you mean "${meant}"?` : undefined;
  });
}

/** The path of the option with this name one level down. */
function nestedPathOf(name: string): string | undefined {
  const parent = Object.entries(NAMES).find(
    ([, rule]) => typeof rule === "object" && Object.hasOwn(rule, name),
  );
  return parent && `${parent[0]}.${name}`;
}

/** Finds misspelled options of `createMesh`, which would otherwise be ignored silently. */

import type { MeshOptions } from "../../api/mesh/mesh-api.ts";
import { nearest, optionHint } from "../../coordination/nearest.ts";

/** Every key of an options type, with its nested keys or `true`. A new option does not compile until it is listed. */
type Names<Options> = {
  readonly [Name in keyof Options]-?: true | Names<Extract<Options[Name], object>>;
};

interface NameTree {
  readonly [name: string]: true | NameTree;
}

const NAMES: Names<MeshOptions> = {
  agent: true,
  kinds: true,
  // An unknown name in a kind is an error.
  remoteKinds: true,
  maxActive: true,
  // An unknown name in it is an error.
  llm: true,
  agentOptions: true,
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
  // An unknown name in it is an error.
  tree: true,
  // An unknown name in it is an error.
  treeChanges: true,
  from: true,
  workers: true,
  mailbox: { maxMessages: true, maxBytes: true, overflow: true },
  values: true,
  maxPayloadBytes: true,
  custodyBytes: true,
  overflowBytes: true,
  maxDeliveries: true,
  heartbeatMs: true,
  watchdogMs: true,
  supervision: {
    strategy: true,
    intensity: { maxRestarts: true, withinMs: true },
    backoff: { firstMs: true, factor: true, maxMs: true, jitter: true },
    whenExceeded: true,
    // An unknown name in a region is an error.
    regions: true,
  },
  predictor: true,
  restart: true,
  dataDir: true,
  store: { url: true, password: true, passwordFile: true, node: true, connections: true },
  backups: { to: true, cron: true, timeZone: true, keep: true },
  // An unknown name in a webhook is an error.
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
  logFile: true,
  logBodies: true,
  // An unknown name in it is an error.
  breakers: true,
  operators: { approve: true, preserve: true },
  watch: { windowMs: true },
  seed: true,
  signal: true,
  onProgress: true,
};

/** Wrong names that spelling distance would not match, mapped to the intended option. */
const MEANT: ReadonlyMap<string, string> = new Map([
  ["agents", "topology.total"],
  ["topology.agents", "topology.total"],
  ["threads", "workers"],
  ["data", "dataDir"],
]);

/** One warning for each option that `createMesh` does not know, with the nearest known name. Values are left out. */
export function unknownOptions(options: object): string[] {
  return unknownIn(options, NAMES as NameTree, "");
}

function unknownIn(options: unknown, known: NameTree, prefix: string): string[] {
  if (typeof options !== "object" || options === null) return [];
  return Object.entries(options).flatMap(([name, value]) => {
    if (Object.hasOwn(known, name)) {
      const inner = known[name];
      return inner === true ? [] : unknownIn(value, inner, `${prefix}${name}.`);
    }
    const hint = optionHint(MEANT.get(prefix + name) ?? guess(name, known, prefix), known);
    return `createMesh ignores the unknown option ${JSON.stringify(prefix + name)}; ${hint}`;
  });
}

/** Suggests a similar sibling name, the same name one level down, or a prefix match in either direction. */
function guess(name: string, known: NameTree, prefix: string): string | undefined {
  const names = Object.keys(known);
  const parent = names.find((each) => Object.hasOwn(Object(known[each]), name));
  const [begun, beginning] = [
    names.find((each) => each.startsWith(name)),
    names.find((each) => name.startsWith(each)),
  ];
  const found = nearest(name, names) ?? (parent && `${parent}.${name}`) ?? begun ?? beginning;
  return found && prefix + found;
}

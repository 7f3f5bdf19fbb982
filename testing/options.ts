import type { Behavior } from "../base/api/actor/behavior.ts";
import { InvalidOptionError } from "../base/api/actor/errors.ts";
import { knownOptions } from "../base/api/actor/known-options.ts";
import type { AgentModule } from "../base/api/mesh/agent-api.ts";
import type { MeshOptions } from "../base/api/mesh/mesh-options.ts";
import { REMOVED_OPTIONS } from "../base/api/mesh/removed-options.ts";
import type { Tree } from "../base/api/mesh/tree.ts";
import { isKind } from "../base/api/named/kind.ts";
import { defined } from "../base/coordination/primitives/values.ts";
import { checkOptions } from "../features/client/options.ts";
import { POLICY_RULES } from "../features/network/web/access.ts";
import { withNamedRows } from "../runtime/config/named-topology.ts";
import { knownMeshOptions } from "../runtime/config/option-names.ts";
import { readTree, withTree } from "../runtime/config/tree-option.ts";
import { isBehavior } from "../runtime/modules/behavior-modules.ts";
import { FAULT_MIXES, type FaultMixName } from "./fault-mixes.ts";
import { type ScriptedLlm, ScriptedModel } from "./scripted-model.ts";
import type { Definitions, NextTree, TestMeshOptions } from "./test-mesh-api.ts";

/** The options of `createMesh` that mean the same in a test. */
const MESH_OPTIONS = [
  "agentOptions",
  "topology",
  "remoteKinds",
  "maxActive",
  "workers",
  "mailbox",
  "maxPayloadBytes",
  "custodyBytes",
  "overflowBytes",
  "maxDeliveries",
  "heartbeatMs",
  "supervision",
  "predictor",
  "restart",
  "checkpointMs",
  "breakers",
  "operators",
  "schedules",
  "log",
  "seed",
] as const satisfies readonly (keyof TestMeshOptions & keyof MeshOptions)[];
const OPTIONS: readonly string[] = [
  "kinds",
  "agent",
  "tree",
  "startMs",
  "realWaitMs",
  "faults",
  "strict",
  "llm",
  "clients",
  ...MESH_OPTIONS,
];

/** Stands for a definition where the runtime's settings want a module's URL. Never imported. */
export const AGENT_URL = "data:,testMesh-agent";
const KINDS_URL = "data:,testMesh-kinds";
/** Names a scripted model in errors. Never called. */
const SCRIPTED = { url: "http://scripted.invalid", model: "scripted" };

/** Defaults that keep a test mesh small, and the same on every machine. */
const TOPOLOGY = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 5 };
const SPAWN_CAPACITY = 1024;
const MAX_ACTIVE = 1024;
const WORKERS = 2;
const START_MS = Date.UTC(2030, 0, 1);
const REAL_WAIT_MS = 1000;
/** The end of the year 9999. */
const LATEST_MS = Date.UTC(10_000, 0, 1);

/** The user's code: a behavior is wrapped as a module. */
export interface Code {
  readonly kinds: object | undefined;
  readonly agent: AgentModule | undefined;
}

/** The options of `testMesh`, with defaults filled in. */
export interface TestSettings {
  readonly code: Code;
  readonly mesh: MeshOptions;
  readonly seed: number;
  readonly startMs: number;
  readonly realWaitMs: number;
  readonly faults: FaultMixName;
  readonly strict: boolean;
  readonly clients: NonNullable<TestMeshOptions["clients"]>;
  readonly model: ScriptedModel | undefined;
}

/** Checks the options that only `testMesh` has. Throws InvalidOptionError. */
export function readTestOptions(given: TestMeshOptions & Definitions): TestSettings {
  const options = knownOptions("options", given, OPTIONS, (name) => REMOVED_OPTIONS.get(name));
  const tree = options?.tree;
  const code = readCode(options, tree !== undefined);
  const { seed = 1, startMs = START_MS, realWaitMs = REAL_WAIT_MS, faults = "none" } = options;
  if (!Object.hasOwn(FAULT_MIXES, faults))
    throw new InvalidOptionError("faults", faults, `one of ${Object.keys(FAULT_MIXES).join(", ")}`);
  if (!Number.isInteger(startMs) || startMs < 1 || startMs >= LATEST_MS)
    throw new InvalidOptionError("startMs", startMs, "a whole number of ms since 1970, above 0");
  checkDuration("realWaitMs", realWaitMs);
  const { clients = {}, strict = false } = options;
  if (typeof strict !== "boolean") throw new InvalidOptionError("strict", strict, "true or false");
  checkOptions(clients, POLICY_RULES);
  if (options.remoteKinds && !code.kinds)
    throw new InvalidOptionError("kinds", code.kinds, "kinds too, with remoteKinds");
  const served = Object.entries(options.remoteKinds ?? {}).find(
    ([, kind]) => kind?.http || kind?.docker !== undefined,
  );
  if (served !== undefined) {
    const field = served[1].http ? "http" : "docker";
    const expected = `no ${field}, which needs real time and sockets; let mesh.join() stand in for each service`;
    throw new InvalidOptionError(`remoteKinds.${served[0]}`, field, expected);
  }
  const shared = knownMeshOptions(
    defined(Object.fromEntries(MESH_OPTIONS.map((name) => [name, options[name]]))),
  );
  const { script, ...llm } = (options.llm ?? {}) as Partial<ScriptedLlm>;
  const model = script === undefined ? undefined : new ScriptedModel(script);
  const mesh = withNamedRows(
    withTree({
      llm: model === undefined ? (options.llm as MeshOptions["llm"]) : { ...SCRIPTED, ...llm },
      seed,
      log: "warn",
      trust: "off",
      workers: options.topology?.sectors === 1 ? 1 : WORKERS,
      ...(code.kinds && { kinds: KINDS_URL, maxActive: MAX_ACTIVE }),
      ...shared,
      ...(code.agent && {
        agent: AGENT_URL,
        topology: {
          spawnCapacity: SPAWN_CAPACITY,
          ...(shared.topology ?? (tree ? {} : TOPOLOGY)),
        },
      }),
      ...(tree !== undefined && { tree: withStandIns(tree) }),
    }),
  );
  return { code, mesh, seed, startMs, realWaitMs, faults, strict, model, clients };
}

/** The options of a mesh that has a tree, with another one. Throws InvalidOptionError. */
export function withOtherTree(options: MeshOptions, { tree, treeChanges }: NextTree): MeshOptions {
  if (options.tree === undefined)
    throw new InvalidOptionError("tree", tree, "none, because the mesh started without a tree");
  const topology = { spawnCapacity: options.topology?.spawnCapacity ?? SPAWN_CAPACITY };
  const next = tree === undefined ? options.tree : withStandIns(tree);
  return withNamedRows(withTree({ ...options, topology, tree: next, treeChanges }));
}

/** A test mesh loads no files and reaches no services, so a role's export stands in for its own `agent`. */
function withStandIns(tree: Tree): Tree {
  const groups = readTree(tree).map(({ name, roles }) => {
    const agents = Object.fromEntries(
      roles.map(({ name: role, count, isLive, ...options }) => [
        role,
        options.keys ? options : { [isLive ? "max" : "count"]: count, ...options },
      ]),
    );
    return [name, { ...tree[name], agents }];
  });
  return Object.fromEntries(groups);
}

/** Checks `kinds` and `agent`. Throws InvalidOptionError. */
export function readCode(definitions: Definitions, hasTree: boolean): Code {
  const { kinds, agent } = definitions ?? {};
  if (kinds === undefined && agent === undefined)
    throw new InvalidOptionError("options", definitions, "an object with `kinds` or `agent`");
  if (kinds !== undefined && (!isObject(kinds) || kinds instanceof URL || isKind(kinds)))
    throw new InvalidOptionError(
      "kinds",
      kinds,
      'the definitions by name: { lamp }, or `import * as kinds from "./kinds.js"`',
    );
  if (agent === undefined) return { kinds, agent };
  return { kinds, agent: hasTree ? rolesOf(agent) : moduleOf(agent) };
}

function rolesOf(agent: unknown): AgentModule {
  if (isObject(agent) && !isBehavior(agent) && !(agent instanceof URL)) return agent;
  const expected = 'the roles by name: { pump }, or `import * as plant from "./plant.js"`';
  throw new InvalidOptionError("agent", agent, expected);
}

function moduleOf(agent: Behavior | AgentModule): AgentModule {
  if (isBehavior(agent)) return { default: agent };
  if (isObject(agent) && ("default" in agent || "createAgent" in agent)) return agent;
  throw new InvalidOptionError("agent", agent, "the result of defineAgent, or its imported module");
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/** Throws InvalidOptionError unless `ms` is a length of time. */
export function checkDuration(field: string, ms: number): void {
  if (typeof ms !== "number" || !(ms >= 0 && ms < LATEST_MS))
    throw new InvalidOptionError(field, ms, "a finite number of ms, 0 or more");
}

/** The `downMs` among the options of `crash`. Throws InvalidOptionError. */
export function readDowntime(options: unknown): number {
  const { downMs = 0 } = knownOptions("options", options as { downMs?: number }, ["downMs"]);
  checkDuration("downMs", downMs);
  return downMs;
}

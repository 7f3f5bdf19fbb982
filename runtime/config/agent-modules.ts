import { resolve as resolvePath } from "node:path";
import { pathToFileURL } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { AgentSource, AgentsByClass } from "../../base/api/mesh/agent-api.ts";
import type { LlmAgentOptions } from "../../base/api/mesh/llm-api.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import {
  IMPEDANCE_CLASSES,
  type ImpedanceClass,
  impedanceClassName,
} from "../../base/coordination/topology/impedance-class.ts";
import {
  isNamedRow,
  namedRowsOf,
  type Topology,
} from "../../base/coordination/topology/topology.ts";
import type { PlacedTree } from "../../base/coordination/topology/tree.ts";
import { codeUrl } from "../../base/platform/package-files.ts";
import type { ModelPlan } from "../../features/named/llm/thread-model.ts";
import { hasKinds, readRemoteKinds, workerSettingsOf } from "./remote-kinds.ts";
import { roleOptions } from "./tree-option.ts";

/** Built-in agent kinds. */
const KINDS: readonly string[] = ["a2a", "http", "human", "llm", "nats", "trace"];

/** The keys of {@link AgentsByClass}. */
const CLASSES: ReadonlySet<string> = new Set([
  ...IMPEDANCE_CLASSES.map(({ name }) => name),
  "default",
]);

const EXPECTED =
  `the URL or path of a module, ${KINDS.map((kind) => `{ ${kind}: … }`).join(", ")}, { module: … }, ` +
  "one of these by class, or a function from address to one";

/** The distinct modules of a mesh, their options, and the module of each agent. */
export interface AgentModules {
  readonly modules: readonly string[];
  /** By module. */
  readonly moduleOptions: readonly unknown[];
  /** Module index by agent; undefined when there is only one module. */
  readonly moduleOf: Uint16Array | undefined;
  /** By module, in a mesh with a tree: the roles that it has to export, each with its path in the options. */
  readonly moduleRoles?: readonly (ExportedRoles | undefined)[] | undefined;
}

/** The path of each role in the options, by the role's name. */
export type ExportedRoles = Readonly<Record<string, string>>;

interface Module {
  readonly url: string;
  readonly options: unknown;
}

/** Parses the `agent`, `kinds` and `remoteKinds` options. Throws InvalidOptionError when one names no module. */
export function readModules(
  options: MeshOptions,
  topology: Topology,
  threads: number,
): AgentModules {
  if (options.llm !== undefined && options.kinds === undefined) {
    const expected =
      "a module of kinds that use `llm`; for agents that are models, write agent: { llm }";
    throw new InvalidOptionError("kinds", options.kinds, expected);
  }
  if (!hasKinds(options)) return readFixedModules(options, topology);
  const fixed = topology.startingClusters === 0 ? undefined : readFixedModules(options, topology);
  const named = {
    kinds: options.kinds === undefined ? undefined : moduleUrl(options.kinds, "kinds"),
    remoteKinds: readRemoteKinds(options).map(workerSettingsOf),
    llm: planModel(options.llm, fixed, threads),
    agentOptions: options.agentOptions,
  };
  if (fixed === undefined)
    return { modules: [namedUrl()], moduleOptions: [named], moduleOf: undefined };
  const placeOf = fixed.moduleOf ?? new Uint16Array(topology.agents);
  for (let sector = 0; sector < topology.sectors; sector++) {
    const { from, to } = namedRowsOf(topology, sector);
    placeOf.fill(fixed.modules.length, from, to);
  }
  const modules = [...fixed.modules, namedUrl()];
  return { ...fixed, modules, moduleOptions: [...fixed.moduleOptions, named], moduleOf: placeOf };
}

/** The model of `ctx.llm`: the `llm` option, or else the only one that agents use. */
function planModel(
  given: LlmAgentOptions | undefined,
  fixed: AgentModules | undefined,
  threads: number,
): ModelPlan | undefined {
  // The type instead of the value, which could be a key.
  if (given !== undefined && (typeof given !== "object" || given === null))
    throw new InvalidOptionError("llm", typeof given, "an object with url and model");
  const { modules = [], moduleOptions = [] } = fixed ?? {};
  const places = modules.flatMap((url, place) => (url === kindUrl("llm") ? [place] : []));
  const options = given ?? (places.length === 1 ? moduleOptions[places[0]] : undefined);
  if (options === undefined) return undefined;
  const module = places.find((place) => isDeepStrictEqual(moduleOptions[place], options));
  return { options: options as LlmAgentOptions, threads, ...(module !== undefined && { module }) };
}

function readFixedModules(options: MeshOptions, topology: Topology): AgentModules {
  const { agent, agentOptions } = options;
  if (topology.tree !== undefined) return readTreeModules(options, topology, topology.tree);
  if (isSource(agent)) {
    const { url, options: own } = moduleOf(agent, options);
    return { modules: [url], moduleOptions: [own], moduleOf: undefined };
  }
  const sourceOf = typeof agent === "function" ? agent : byClass(agent as AgentsByClass, topology);
  const places = new Map<string, number>();
  const modules: Module[] = [];
  const placeOf = new Uint16Array(topology.agents);
  for (let index = 0; index < topology.agents; index++) {
    if (isNamedRow(topology, index)) continue;
    const source = sourceOf(
      addressOf(topology, index),
      impedanceClassName(topology.classOf[index]),
    );
    const module = moduleOf(source, options);
    // Plain paths can number thousands and all share `agentOptions`, so the URL alone is the key.
    const key =
      module.options === agentOptions
        ? module.url
        : `${module.url} ${JSON.stringify(module.options)}`;
    let place = places.get(key);
    if (place === undefined) {
      place = modules.push(module) - 1;
      if (place > 0xffff)
        throw new InvalidOptionError("agent", module.url, "at most 65,536 distinct modules");
      places.set(key, place);
    }
    placeOf[index] = place;
  }
  return {
    modules: modules.map(({ url }) => url),
    moduleOptions: modules.map(({ options: own }) => own),
    moduleOf: placeOf,
  };
}

/** The roles without an `agent` of their own share the mesh's module. */
function readTreeModules(
  options: MeshOptions,
  topology: Topology,
  placed: PlacedTree,
): AgentModules {
  const { tree } = options;
  if (tree === undefined)
    throw new InvalidOptionError(
      "tree",
      tree,
      "the tree of the mesh snapshot that this mesh is to start from",
    );
  const modules: (Module & { readonly roles: Record<string, string> | undefined })[] = [];
  const placeOfRole = (group: string, role: string): number => {
    const path = `tree.${group}.agents.${role}`;
    const { agent } = roleOptions(tree, group, role);
    const module =
      agent === undefined ? rolesModule(options) : moduleOf(agent, options, `${path}.agent`);
    const isSame = ({ roles, ...other }: (typeof modules)[number]): boolean =>
      (roles === undefined) === (agent !== undefined) && isDeepStrictEqual(other, module);
    if (!modules.some(isSame))
      modules.push({ ...module, roles: agent === undefined ? {} : undefined });
    const place = modules.findIndex(isSame);
    const { roles } = modules[place];
    if (roles !== undefined) roles[role] = path;
    return place;
  };
  const placeOf = new Uint16Array(topology.agents);
  for (const [group, { name, roles }] of placed.layout.entries()) {
    const places = roles.flatMap((role) =>
      new Array<number>(role.count).fill(placeOfRole(name, role.name)),
    );
    for (const cluster of placed.clustersOf[group])
      placeOf.set(places, cluster * topology.agentsPerCluster);
  }
  return {
    modules: modules.map(({ url }) => url),
    moduleOptions: modules.map(({ options: own }) => own),
    moduleOf: placeOf,
    moduleRoles: modules.map(({ roles }) => roles),
  };
}

function rolesModule(options: MeshOptions): Module {
  const module = isSource(options.agent) ? moduleOf(options.agent, options) : undefined;
  if (module !== undefined && !isReadyMade(module.url)) return module;
  const expected =
    "the module that exports the roles of the tree; an adapter or an isolated module is a role's own `agent`";
  throw new InvalidOptionError("agent", options.agent, expected);
}

type SourceOf = (address: string, impedanceClass: ImpedanceClass) => AgentSource;

/** Turns a map by class into a function. The map must cover every class in the mesh. */
function byClass(agents: AgentsByClass, topology: Topology): SourceOf {
  if (typeof agents !== "object" || agents === null || Object.keys(agents).length === 0)
    throw new InvalidOptionError("agent", agents, EXPECTED);
  const unknown = Object.keys(agents).find((name) => !CLASSES.has(name));
  if (unknown !== undefined)
    throw new InvalidOptionError(
      "agent",
      unknown,
      `${EXPECTED}; a class is one of ${[...CLASSES].join(", ")}`,
    );
  for (const [index, { name }] of IMPEDANCE_CLASSES.entries()) {
    if (
      (agents[name] ?? agents.default) === undefined &&
      topology.classOf.some((each, row) => each === index && !isNamedRow(topology, row))
    )
      throw new InvalidOptionError(
        `agent.${name}`,
        undefined,
        "a module for this class, which the mesh contains, or a `default`",
      );
  }
  return (_address, name) => (agents[name] ?? agents.default) as AgentSource;
}

function isSource(agent: MeshOptions["agent"]): agent is AgentSource {
  if (typeof agent === "string" || agent instanceof URL) return true;
  if (typeof agent !== "object" || agent === null) return false;
  return "module" in agent || KINDS.some((kind) => kind in agent);
}

function moduleOf(source: AgentSource, meshOptions: MeshOptions, field = "agent"): Module {
  if (typeof source === "string" || source instanceof URL)
    return { url: moduleUrl(source, field), options: meshOptions.agentOptions };
  if (!isSource(source)) throw new InvalidOptionError(field, source, EXPECTED);
  if ("isolation" in source) {
    const { dataDir, maxPayloadBytes } = meshOptions;
    const mesh = { dataDir: dataDir && resolvePath(dataDir), maxPayloadBytes };
    const module = moduleUrl(source.module);
    return { url: kindUrl("isolated"), options: { ...source, module, mesh } };
  }
  const { options, ...named } = source as { options?: unknown } & Record<string, unknown>;
  const [kind, ...more] = Object.keys(named);
  if (more.length > 0 || (options !== undefined && kind !== "module"))
    throw new InvalidOptionError(field, Object.keys(source).join(", "), `one kind: ${EXPECTED}`);
  if (kind === "module") return { url: moduleUrl(named.module as string | URL), options };
  return { url: kindUrl(kind), options: named[kind] };
}

/** The URL of a built-in kind's module. It is not imported, because adapters load on demand. */
export function kindUrl(kind: string): string {
  const folder = kind === "trace" ? "testing/demo" : `features/network/adapters/${kind}`;
  return codeUrl(`${folder}/${kind}-agent.ts`).href;
}

/** The URL of the module that runs the rows of named agents. */
export function namedUrl(): string {
  return codeUrl("features/named/named-agent.ts").href;
}

/** Whether a module is a user's file rather than a built-in kind. */
export function isUsersFile(url: string): boolean {
  return url.startsWith("file:") && !isReadyMade(url);
}

/** Whether a module is an adapter, whose agents stand for systems or processes outside the mesh. */
export function isAdapter(url: string): boolean {
  return isReadyMade(url) && url !== namedUrl() && url !== kindUrl("trace");
}

/** Whether a module is built into the package. */
export function isReadyMade(url: string): boolean {
  return url === namedUrl() || [...KINDS, "isolated"].some((kind) => kindUrl(kind) === url);
}

/** Whether a module is a built-in kind whose agents may be people, or replay people's timing. */
export function canBePeople(url: string): boolean {
  return url === kindUrl("human") || url === kindUrl("trace");
}

/** Whether a module is a built-in adapter whose agents stand for real services. */
export function isServiceAdapter(url: string): boolean {
  return url === kindUrl("http") || url === kindUrl("nats") || url === kindUrl("a2a");
}

function moduleUrl(agent: string | URL, field = "agent"): string {
  if (agent instanceof URL) return agent.href;
  if (typeof agent !== "string" || agent === "") {
    throw new InvalidOptionError(field, agent, "the URL or path of a module");
  }
  return /^(file|data|node|https?):/.test(agent) ? agent : pathToFileURL(resolvePath(agent)).href;
}

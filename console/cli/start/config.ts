/**
 * Loads the settings. Precedence: flag, MESH_* variable, `--config` file, default. All problems are reported together,
 * each with its key, value, expected form and source.
 */

import { existsSync, readdirSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { REMOVED_OPTIONS } from "../../../base/api/mesh/removed-options.ts";
import type { Tree, TreeChanges } from "../../../base/api/mesh/tree.ts";
import { didYouMean } from "../../../base/coordination/nearest.ts";
import { isRecord } from "../../../base/coordination/primitives/values.ts";
import { MAX_AGENTS, shapeFor } from "../../../base/coordination/topology/shape.ts";
import { shapeOfTree } from "../../../base/coordination/topology/tree.ts";
import { namedTopology } from "../../../runtime/config/named-topology.ts";
import { checkTreeChanges, readTree } from "../../../runtime/config/tree-option.ts";
import { TRACE_PATTERNS, traceFilesAmong } from "../../../testing/demo/trace-names.ts";
import { briefly, rejectedValue } from "../../command/command.ts";
import {
  flagOf,
  NOT_SHARED,
  SETTINGS,
  type Setting,
  type Settings,
  variableOf,
} from "../../command/settings.ts";
import type { Variables } from "../../process/start-variables.ts";
import { ConfigError, errorMessageOf } from "../../terminal/exit.ts";
import { formatNumber } from "../../terminal/format.ts";
import { readConfigFile } from "./config-file.ts";

/** The inputs to {@link readConfig}. */
export interface ConfigSources {
  /** Raw flag values by setting. Flags that were not given are absent or undefined. */
  readonly flags: Readonly<Record<string, unknown>>;
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  /** `--config`. */
  readonly file?: string | undefined;
  /** Another running mesh uses the same variables and file, so `NOT_SHARED` settings are read from flags only. */
  readonly beside?: boolean;
}

/** The settings and the source of each: `--sectors`, `MESH_SECTORS`, `mesh.yaml:3` or `default`. */
export interface Config {
  readonly settings: Settings;
  readonly sources: Readonly<Record<keyof Settings, string>>;
  /** Every explicit setting as an environment variable, for passing to another process. */
  readonly variables: Variables;
}

interface Written {
  readonly value: unknown;
  /** The characters in the file, if YAML has made a number or a boolean of them. */
  readonly typed?: string | undefined;
  readonly source: string;
  /** Directory against which a relative path is resolved. */
  readonly base: string;
}

/** The settings while they are being read. */
interface Draft {
  readonly settings: Record<string, unknown>;
  readonly sources: Record<string, string>;
  readonly problems: string[];
}

const KEYS = Object.keys(SETTINGS) as (keyof Settings)[];
/** Their values are those of `createMesh`'s options, so a file may use those names too. */
const ALSO_IN_CAMEL_CASE = ["agentOptions", "remoteKinds", "treeChanges"];
const OF_TOPOLOGY = ["total", "sectors", "clusters", "agents", "classes", "growth", "traces"];

/** Reads and checks all settings; ConfigError lists everything that is wrong. */
export function readConfig(from: ConfigSources): Config {
  const problems: string[] = [];
  // A set but empty variable is how shells say "not set".
  const path = from.file ?? (from.env.MESH_CONFIG || undefined);
  const file = path === undefined ? undefined : readFile(resolve(from.cwd, path), path, problems);
  const settings: Record<string, unknown> = {};
  const sources: Record<string, string> = {};
  // The variables include the file's settings, so a child process must not read the file again.
  const variables: Record<string, string> = path === undefined ? {} : { MESH_CONFIG: "" };
  for (const key of KEYS) {
    const written = writtenAs(key, from, file);
    sources[key] = written?.source ?? "default";
    settings[key] = written === undefined ? SETTINGS[key].fallback : check(key, written, problems);
    if (written === undefined) continue;
    // Pass paths in resolved form, and other values as written so that durations keep their unit.
    const { path } = SETTINGS[key];
    variables[variableOf(key)] = asText(path === undefined ? inputOf(key, written) : settings[key]);
  }
  checkRemovedVariables(from.env, problems);
  if (settings.agent === undefined) checkTraces(settings.traces, sources.traces, problems);
  settings.data = resolve(from.cwd, String(settings.data));
  const draft = { settings, sources, problems };
  applyDocker(draft);
  applyKinds(draft);
  applyTree(draft);
  checkChanges(draft);
  if (from.beside === true)
    settings.remoteKinds &&= withoutRestarts(settings.remoteKinds as object);
  applyModel(draft, from.env);
  applyTotal(draft);
  checkSize(draft);
  if (problems.length > 0) throw new ConfigError(problems);
  return {
    settings: settings as unknown as Settings,
    sources: sources as Config["sources"],
    variables,
  };
}

/** Other unknown variables are ignored, because they may be the app's own. */
function checkRemovedVariables(env: NodeJS.ProcessEnv, problems: string[]): void {
  for (const [key, advice] of REMOVED_OPTIONS) {
    const variable = variableOf(key);
    if (env[variable]) problems.push(`${flagOf(key)}: unknown setting (${variable}); ${advice}`);
  }
}

/** Formats a value for an environment variable: a list of words with commas, an object or a list of them as JSON. */
function asText(value: unknown): string {
  const isObject = Array.isArray(value)
    ? value.length === 0 || value.some(isRecord)
    : typeof value === "object";
  return isObject ? JSON.stringify(value) : String(value);
}

/** The raw value from the source with the highest precedence, under the setting's name or alias. */
function writtenAs(
  key: keyof Settings,
  from: ConfigSources,
  file: ReadonlyMap<string, Written> | undefined,
): Written | undefined {
  const names = namesOf(key);
  const { cwd: base } = from;
  const flags = names.map((name) => ({
    value: from.flags[name],
    source: `--${flagOf(name)}`,
    base,
  }));
  const variables = names
    .map(variableOf)
    .map((source) => ({ value: from.env[source] || undefined, source, base }));
  const entries = names.map((name) => file?.get(flagOf(name)));
  const isOfOther = from.beside === true && NOT_SHARED.includes(key);
  const candidates = isOfOther ? flags : [...flags, ...variables, ...entries];
  return candidates.find((written) => written?.value !== undefined);
}

function namesOf(key: keyof Settings): readonly string[] {
  const { alias } = SETTINGS[key];
  return alias === undefined ? [key] : [key, alias];
}

/** What a setting's schema reads. A file's value means what it would as a flag, so a duration needs its unit there too. */
function inputOf(key: keyof Settings, { value, typed }: Written): unknown {
  // YAML has further spellings of a number, such as 1e3. In 30.000 the point may separate thousands.
  const isOtherSpelling =
    typed !== undefined &&
    !SETTINGS[key].schema.safeParse(typed).success &&
    !/\.\d{3}$/.test(typed);
  if (typed !== undefined && !isOtherSpelling) return typed;
  return typeof value === "number" ? String(value) : value;
}

function check(key: keyof Settings, written: Written, problems: string[]): unknown {
  const { schema, path, isSecret } = SETTINGS[key];
  const read = schema.safeParse(inputOf(key, written));
  if (!read.success) {
    const shown = isSecret ? { ...written, value: "***", typed: undefined } : written;
    problems.push(problem(key, read.error.issues[0].message, shown));
    return undefined;
  }
  if (path === undefined) return read.data;
  if (path === "agent") return checkAgent(read.data, written, problems);
  if (path === "tree") return withRolePaths(read.data, written, problems);
  return checkPath(key, path, String(read.data), written, problems);
}

/** Checks and resolves the paths in the `agent` setting: a kind's `module`, or the entry of each class. */
function checkAgent(source: unknown, written: Written, problems: string[]): unknown {
  if (typeof source === "string")
    return checkPath("agent", "file", source, { ...written, value: source }, problems);
  if (typeof source !== "object" || source === null) return source;
  const isKind = !Object.keys(source).some((name) => name === "default" || /^CLASS_/.test(name));
  const entries = Object.entries(source).map(([name, value]) => [
    name,
    isKind && name !== "module" ? value : checkAgent(value, written, problems),
  ]);
  return Object.fromEntries(entries);
}

/** Checks and resolves the paths in each role's `agent`: that key of a group's agents' options. */
function withRolePaths(tree: unknown, written: Written, problems: string[]): unknown {
  const each = (named: unknown, change: (options: Record<string, unknown>) => unknown): unknown =>
    isRecord(named)
      ? Object.fromEntries(
          Object.entries(named).map(([name, options]) => [
            name,
            isRecord(options) ? change(options) : options,
          ]),
        )
      : named;
  return each(tree, (group) => ({
    ...group,
    agents: each(group.agents, (role) =>
      role.agent === undefined
        ? role
        : { ...role, agent: checkAgent(role.agent, written, problems) },
    ),
  }));
}

function checkPath(
  key: keyof Settings,
  kind: Exclude<NonNullable<Setting["path"]>, "agent" | "tree">,
  path: string,
  written: Written,
  problems: string[],
): string {
  const isUrl = kind === "file" && path.startsWith("file:") && URL.canParse(path);
  const full = isUrl ? fileURLToPath(path) : resolve(written.base, path);
  if (kind === "new") return full;
  const found = existsSync(full) ? statSync(full) : undefined;
  const fits = kind === "file" ? found?.isFile() : found?.isDirectory();
  if (!fits) {
    const why = found === undefined ? `${full} does not exist` : `${full} is not a ${kind}`;
    problems.push(problem(key, `expected an existing ${kind}`, written, `; ${why}`));
  }
  return full;
}

/** The default trace agents need trace files. Custom agents interpret the directory themselves. */
function checkTraces(folder: unknown, source: string, problems: string[]): void {
  if (typeof folder !== "string" || !existsSync(folder) || !statSync(folder).isDirectory()) return;
  if (traceFilesAmong(readdirSync(folder)).length > 0) return;
  problems.push(
    `traces: expected a directory of traces (${TRACE_PATTERNS}), got ${briefly(folder)} (${source}); it has none`,
  );
}

function problem(key: string, expected: string, written: Written, more = ""): string {
  return `${flagOf(key)}: ${expected}, got ${written.typed ?? rejectedValue(written.value)} (${written.source})${more}`;
}

/** Adds the kind `container`, unless a kind already has `docker`. */
function applyDocker({ settings, sources, problems }: Draft): void {
  const { docker, remoteKinds = {} } = settings as unknown as Settings;
  if (docker !== true || Object.values(remoteKinds).some((kind) => kind.docker !== undefined))
    return;
  if ("container" in remoteKinds)
    problems.push(
      `docker: the kind container already exists; give the option docker to another kind instead (${sources.docker})`,
    );
  settings.remoteKinds = { ...remoteKinds, container: { docker: {} } };
  if (sources.remoteKinds === "default") sources.remoteKinds = sources.docker;
}

/** A mesh of kinds alone gets its shape from `maxActive`, so the settings of a fixed topology would have no effect. */
function applyKinds({ settings, sources, problems }: Draft): void {
  const isGiven = (key: string): boolean => sources[key] !== "default";
  const hasKinds = isGiven("kinds") || isGiven("remoteKinds");
  if (isGiven("maxActive") && !hasKinds)
    problems.push(`max-active: requires --kinds, got none (${sources.maxActive})`);
  if (!hasKinds || isGiven("agent") || isGiven("tree")) return;
  for (const key of OF_TOPOLOGY.filter(isGiven))
    problems.push(
      `${key}: requires --agent; the size of a mesh of kinds is set by --max-active (${sources[key]})`,
    );
  const { sectors, agentsPerCluster } = namedTopology(settings.maxActive as number | undefined);
  Object.assign(settings, { total: undefined, sectors, clusters: 0, agents: agentsPerCluster });
}

/** A tree decides the size. */
function applyTree({ settings, sources, problems }: Draft): void {
  if (settings.tree === undefined) return;
  for (const key of OF_TOPOLOGY.filter((each) => sources[each] !== "default"))
    problems.push(
      `${key}: has no effect with a tree, which decides the size and the classes (${sources[key]})`,
    );
  try {
    const { sectors, clustersPerSector, agentsPerCluster } = shapeOfTree(
      readTree(settings.tree as Tree),
    );
    Object.assign(settings, {
      total: undefined,
      sectors,
      clusters: clustersPerSector,
      agents: agentsPerCluster,
      growth: 0,
    });
  } catch (error) {
    problems.push(`${errorMessageOf(error)} (${sources.tree})`);
  }
}

function checkChanges({ settings, sources, problems }: Draft): void {
  try {
    if (settings.treeChanges !== undefined) checkTreeChanges(settings.treeChanges as TreeChanges);
  } catch (error) {
    problems.push(`${errorMessageOf(error)} (${sources.treeChanges})`);
  }
}

/** The other mesh restarts the services, and two would both do so. */
function withoutRestarts(remoteKinds: object): object {
  const without = (options: unknown): unknown =>
    isRecord(options) && "restart" in options ? { ...options, restart: false } : options;
  const each = (named: object, change: (options: unknown) => unknown): object =>
    Object.fromEntries(Object.entries(named).map(([name, options]) => [name, change(options)]));
  return each(remoteKinds, (kind) => {
    if (isRecord(kind) && isRecord(kind.docker)) return { ...kind, docker: without(kind.docker) };
    if (!isRecord(kind) || !isRecord(kind.http) || !isRecord(kind.http.members)) return kind;
    return { ...kind, http: without({ ...kind.http, members: each(kind.http.members, without) }) };
  });
}

/** Completes `llm` from the console's model. Its key goes to no other endpoint. */
function applyModel({ settings, sources, problems }: Draft, env: NodeJS.ProcessEnv): void {
  const { kinds, llm, llmUrl, llmModel = "default" } = settings as unknown as Settings;
  if (kinds === undefined && llm !== undefined)
    problems.push(`llm: requires --kinds, got none (${sources.llm})`);
  if (kinds === undefined || llmUrl === undefined || llm?.url !== undefined) return;
  const key = env.MESH_LLM_KEY ? { apiKey: { env: "MESH_LLM_KEY" } } : {};
  settings.llm = { url: llmUrl.href, model: llmModel, ...key, ...llm };
}

/** Replaces the defaults of the three factors with a shape of `total` agents. */
function applyTotal({ settings, sources, problems }: Draft): void {
  if (typeof settings.total !== "number") return;
  const given = (key: string): number | undefined =>
    sources[key] === "default" ? undefined : (settings[key] as number | undefined);
  const fixed = {
    sectors: given("sectors"),
    clustersPerSector: given("clusters"),
    agentsPerCluster: given("agents"),
  };
  try {
    const { sectors, clustersPerSector, agentsPerCluster } = shapeFor(settings.total, fixed);
    Object.assign(settings, { sectors, clusters: clustersPerSector, agents: agentsPerCluster });
  } catch (error) {
    problems.push(
      `${errorMessageOf(error).replaceAll(/Per(Sector|Cluster)/g, "")} (${sources.total})`,
    );
  }
  for (const key of ["sectors", "clusters", "agents"])
    if (sources[key] === "default") sources[key] = sources.total;
}

function checkSize({ settings, sources, problems }: Draft): void {
  const { sectors, clusters, agents, workers } = settings;
  const product = Number(sectors) * Number(clusters) * Number(agents);
  if (product > MAX_AGENTS) {
    problems.push(
      `sectors × clusters × agents: expected at most ${formatNumber(MAX_AGENTS)} agents, ` +
        `got ${sectors} × ${clusters} × ${agents} = ${formatNumber(product)}`,
    );
  }
  // Sectors are never split, so extra workers would be idle.
  if (settings.tree === undefined && Number(workers) > Number(sectors)) {
    problems.push(
      `workers: expected at most ${sectors} (one per sector), got ${workers} (${sources.workers})`,
    );
  }
}

/** A misspelled `alerts` has URLs, which are secrets. */
function shownValue(value: unknown): string {
  return JSON.stringify(value).includes("://") ? "***" : briefly(value);
}

function readFile(full: string, path: string, problems: string[]): Map<string, Written> {
  const entries = new Map<string, Written>();
  const known = KEYS.flatMap(namesOf).map(flagOf);
  for (const { key: name, value, typed, place } of readConfigFile(full, path, problems)) {
    const key = ALSO_IN_CAMEL_CASE.includes(name) ? flagOf(name) : name;
    if (!known.includes(key)) {
      const removed = REMOVED_OPTIONS.get(key);
      const all = `expected one of ${known.join(", ")}`;
      const hint = removed === undefined ? didYouMean(key, known) || `; ${all}` : `; ${removed}`;
      problems.push(`${key}: unknown key, got ${key}: ${shownValue(value)} (${place})${hint}`);
    } else if (value !== null) {
      // A key without a value, such as `workers:`, is ignored.
      entries.set(key, { value, typed, source: place, base: dirname(full) });
    }
  }
  return entries;
}

import { resolve as resolvePath } from "node:path";
import type { MeshPlan } from "../../actors/thread/memory.ts";
import { checkWholeNumber, InvalidOptionError } from "../../base/api/actor/errors.ts";
import { knownOptions } from "../../base/api/actor/known-options.ts";
import type { Cut } from "../../base/api/mesh/cut.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { ReloadOptions } from "../../base/api/services/reload-api.ts";
import { TRUST_LEVELS } from "../../base/api/services/trust-api.ts";
import { PREDICTOR_KINDS } from "../../base/coordination/prediction/prediction.ts";
import { ArgumentError } from "../../base/coordination/primitives/check.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import {
  BREAKER_SETTINGS,
  type BreakerSettings,
} from "../../base/coordination/safeguards/breaker-tree.ts";
import {
  defaultSpawnCapacity,
  withSpawnCapacity,
} from "../../base/coordination/topology/spawn-capacity.ts";
import { createTopology, type Topology } from "../../base/coordination/topology/topology.ts";
import { systemSeed } from "../../base/platform/clock.ts";
import { readStore, type StorePlan } from "../../base/platform/databases/store-plan.ts";
import { defaultDataWaitMs } from "../../base/platform/deploys.ts";
import type { TrustLevel } from "../../base/trust/lanes/trust-plan.ts";
import { DEFAULT_BOUNDS, type MailboxBounds, type OverflowPolicy } from "../../mailbox/overflow.ts";
import {
  MAX_DISK_OVERFLOW_BYTES,
  MAX_MEMORY_OVERFLOW_BYTES,
} from "../../mailbox/overflow-memory.ts";
import { spawnRowsNeeded } from "../../storage/freeze/cut-rows.ts";
import { topologyFrom } from "../../storage/freeze/cut-topology.ts";
import { completeRegions, groupPolicies } from "../../supervisors/policies.ts";
import { completeSupervision, RESTART_TYPES } from "../../supervisors/restart.ts";
import { checkAgentLocation } from "./agent-location.ts";
import { type AgentModules, readModules } from "./agent-modules.ts";
import { readWebhooks, type Webhook } from "./alert-webhooks.ts";
import { type BackupPlan, readBackupPlan } from "./backup-plan.ts";
import { MAX_CUSTODY_BYTES } from "./custody-size.ts";
import { defaultWorkers } from "./default-workers.ts";
import { withNamedRows } from "./named-topology.ts";
import { defaultPayloadBytes, MAX_PAYLOAD_BYTES } from "./payload-size.ts";

/** Options with every default filled in. */
export interface Settings
  extends AgentModules,
    Pick<MeshPlan, "bounds" | "maxPayloadBytes" | "maxDeliveries" | "heartbeatMs" | "seed">,
    Pick<MeshPlan, "supervision" | "restart" | "regions" | "predictor" | "watchdogMs"> {
  readonly topology: Topology;
  readonly workers: number;
  readonly custodyBytes: number;
  /** Undefined for the default, which depends on where the overflow is. */
  readonly overflowBytes: number | undefined;
  /** Absolute path; undefined when nothing is persisted. */
  readonly dataDir: string | undefined;
  readonly store: StorePlan | undefined;
  readonly breakers: Partial<BreakerSettings>;
  readonly backups: BackupPlan | undefined;
  readonly webhooks: readonly Webhook[];
  readonly fresh: boolean;
  readonly dataWaitMs: number;
  readonly control: boolean;
  readonly watch: ReloadOptions | undefined;
  readonly checkpointMs: number;
  readonly trust: TrustLevel;
  readonly log: LogLevel;
  readonly logBodies: boolean;
}

const MIB = 1024 * 1024;
type LogLevel = NonNullable<MeshOptions["log"]>;
const LOG_LEVELS: readonly LogLevel[] = ["debug", "info", "warn", "error", "silent"];
const POLICIES: readonly OverflowPolicy[] = ["block", "drop-oldest", "drop-newest", "reject"];

/** Checks options and fills in defaults; InvalidOptionError names the field, its value and what was expected. */
export function readOptions(options: MeshOptions): Settings {
  if (typeof options !== "object" || options === null) {
    throw new InvalidOptionError("options", options, "an object with at least `agent` or `kinds`");
  }
  checkAgentLocation(options);
  const { nodes } = options;
  const shape = named("topology", options.topology, () =>
    createTopology(topologyFrom(withNamedRows(options))),
  );
  const whole = (field: keyof MeshOptions, usual: number, min: number, max: number): number =>
    checkWholeNumber(field, options[field] ?? usual, min, max);
  const wanted = whole("workers", defaultWorkers(shape.sectors), 1, 254);
  // The user chooses the sectors only of a fixed topology.
  const isChosen = shape.startingClusters > 0 && shape.tree === undefined;
  const most = isChosen ? Number.POSITIVE_INFINITY : shape.sectors;
  const workers = Math.min(wanted, most);
  const topology = withSpawnCapacity(shape, spawnCapacityOf(options, workers));
  if (workers > topology.sectors) {
    throw new InvalidOptionError(
      "workers",
      workers,
      `at most one per sector, of which there are ${topology.sectors}`,
    );
  }
  // Its fields are validated when the node joins. Report the type, not the value: a URL may contain a password.
  if (nodes !== undefined && (typeof nodes !== "object" || nodes === null))
    throw new InvalidOptionError(
      "nodes",
      typeof nodes,
      '{} with a PostgreSQL store, or { join: "nats://host:4222" }',
    );
  const modules = readModules(options, topology, workers + 1);
  const usualPayloadBytes = defaultPayloadBytes(modules, nodes !== undefined);
  const maxPayloadBytes = whole("maxPayloadBytes", usualPayloadBytes, 1024, MAX_PAYLOAD_BYTES);
  const maxOverflowBytes =
    options.dataDir === undefined ? MAX_MEMORY_OVERFLOW_BYTES : MAX_DISK_OVERFLOW_BYTES;
  return {
    topology,
    workers,
    bounds: readBounds(options.mailbox),
    maxPayloadBytes,
    maxDeliveries: whole("maxDeliveries", 3, 1, 100),
    heartbeatMs: whole("heartbeatMs", 5000, 50, 3_600_000),
    watchdogMs: whole("watchdogMs", 2000, 50, 3_600_000),
    custodyBytes: whole("custodyBytes", 64 * MIB, MIB, MAX_CUSTODY_BYTES),
    overflowBytes:
      options.overflowBytes === undefined
        ? undefined
        : checkWholeNumber("overflowBytes", options.overflowBytes, MIB, maxOverflowBytes),
    ...readSupervision(options, topology),
    predictor: oneOf("predictor", options.predictor ?? "arrival", PREDICTOR_KINDS),
    dataDir: readFolder("dataDir", options.dataDir),
    store: readStore(options.store, process.env),
    breakers: readBreakers(options.breakers),
    backups: readBackupPlan(options),
    webhooks: readWebhooks(options),
    dataWaitMs: whole("dataWaitMs", defaultDataWaitMs(), 0, 86_400_000),
    control: oneOf("control", options.control ?? true, [true, false]),
    fresh: oneOf("fresh", options.fresh ?? false, [true, false]),
    checkpointMs: whole("checkpointMs", 1000, 10, 3_600_000),
    watch: readWatch(options.watch),
    trust: oneOf("trust", options.trust ?? "nodes", TRUST_LEVELS),
    log: oneOf("log", options.log ?? "info", LOG_LEVELS),
    logBodies: oneOf("logBodies", options.logBodies ?? false, [true, false]),
    seed: whole("seed", systemSeed(), 0, Number.MAX_SAFE_INTEGER),
    ...modules,
  };
}

/** A capacity equal to that of the cut was copied from it, not chosen. */
function spawnCapacityOf({ topology, from }: MeshOptions, workers: number): number {
  const [given, stored] = [topology?.spawnCapacity, from?.topology.spawnCapacity];
  return given === undefined || given === stored ? defaultSpawnCapacity(workers, stored) : given;
}

/** Raises a default `spawnCapacity` if the journal's dead letters name children of a mesh that had more workers. */
export function withRowsFor(
  cut: Cut | undefined,
  settings: Settings,
  options: MeshOptions,
): Settings {
  if (cut === undefined || options.topology?.spawnCapacity !== undefined) return settings;
  const { topology } = settings;
  const capacity = Math.max(topology.spawnCapacity, spawnRowsNeeded(cut, topology.spawnBase));
  return { ...settings, topology: withSpawnCapacity(topology, capacity) };
}

function readBreakers(given: MeshOptions["breakers"] = {}): Partial<BreakerSettings> {
  const breakers = defined(knownOptions("breakers", given, Object.keys(BREAKER_SETTINGS)));
  for (const [name, value] of Object.entries(breakers) as [keyof BreakerSettings, number][]) {
    if (name !== "share")
      checkWholeNumber(`breakers.${name}`, value, 1, name.endsWith("Ms") ? 86_400_000 : 10_000);
    else if (!(value > 0 && value <= 1))
      throw new InvalidOptionError("breakers.share", value, "a share above 0, up to 1");
  }
  return breakers;
}

function readFolder(field: string, path: unknown): string | undefined {
  if (path === undefined) return undefined;
  if (typeof path !== "string" || path === "")
    throw new InvalidOptionError(field, path, "the path of a directory");
  return resolvePath(path);
}

function readWatch(watch: MeshOptions["watch"]): ReloadOptions | undefined {
  if (watch === undefined || watch === false) return undefined;
  if (watch === true) return {};
  if (typeof watch === "object" && watch !== null) return watch;
  throw new InvalidOptionError("watch", watch, "true, false or { windowMs }");
}

function readSupervision(
  options: MeshOptions,
  topology: Topology,
): Pick<Settings, "supervision" | "restart" | "regions"> {
  const { supervision: given, tree } = options;
  const supervision = named("supervision", given, () => completeSupervision(given));
  const restart = oneOf("restart", options.restart ?? "transient", RESTART_TYPES);
  const ofMesh = { ...supervision, restart };
  const groups = named("tree", tree, () => groupPolicies(tree, ofMesh));
  const regions = named("supervision", given, () =>
    completeRegions(given?.regions, ofMesh, topology, groups),
  );
  return { supervision, restart, regions };
}

function oneOf<T extends string | boolean>(field: string, value: T, allowed: readonly T[]): T {
  if (allowed.includes(value)) return value;
  throw new InvalidOptionError(field, value, `one of ${allowed.join(", ")}`);
}

/** Runs a lower layer's validation and turns its ArgumentError into InvalidOptionError. */
function named<T>(prefix: string, options: object | undefined, check: () => T): T {
  try {
    return check();
  } catch (error) {
    if (!(error instanceof ArgumentError)) throw error;
    const { expected, got } = error;
    const field = error.field.replace(/^(supervision|tree)\./, "");
    const given = valueAt(options, field) ?? got;
    // Of an object, only the check knows which part is wrong.
    const value = typeof given === "object" ? got : given;
    throw new InvalidOptionError(`${prefix}.${field}`, value, expected);
  }
}

function valueAt(options: object | undefined, path: string): unknown {
  let value: unknown = options;
  for (const key of path.split(".")) value = (value as Record<string, unknown> | undefined)?.[key];
  return value;
}

function readBounds(mailbox: MeshOptions["mailbox"]): MailboxBounds {
  const overflow = mailbox?.overflow ?? DEFAULT_BOUNDS.overflow;
  if (!Array.isArray(overflow) || overflow.length !== 4) {
    throw new InvalidOptionError(
      "mailbox.overflow",
      overflow,
      "four policies, for priorities 0 to 3",
    );
  }
  for (const policy of overflow as readonly OverflowPolicy[])
    oneOf("mailbox.overflow", policy, POLICIES);
  const limit = (field: "maxMessages" | "maxBytes", min: number, max: number): number =>
    checkWholeNumber(`mailbox.${field}`, mailbox?.[field] ?? DEFAULT_BOUNDS[field], min, max);
  return {
    maxMessages: limit("maxMessages", 1, 1_000_000),
    maxBytes: limit("maxBytes", 1024, 2 ** 30),
    overflow: overflow as MailboxBounds["overflow"],
  };
}

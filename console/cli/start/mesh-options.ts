/** Converts settings to mesh options. */
import { pathToFileURL } from "node:url";
import type { Cut } from "../../../api/mesh/cut.ts";
import type { MeshEvents, MeshOptions } from "../../../api/mesh/mesh-api.ts";
import type { NodeOptions } from "../../../api/mesh/node-api.ts";
import { codeUrl } from "../../../platform/package-files.ts";
import { hasOnlyKinds, type Settings } from "../../command/settings.ts";

/** Options that `start` supplies in addition to the settings. */
export interface Boot {
  readonly logFile: string | undefined;
  /** Sets the previous journal aside. */
  readonly fresh?: boolean;
  /** What `--thaw` has read. */
  readonly from: Cut | undefined;
  /** Aborts the boot. */
  readonly signal: AbortSignal;
  readonly onProgress: (progress: MeshEvents["progress"]) => void;
}

/** Builds the options of `createMesh`. Unset settings are omitted, so that the mesh's own defaults apply. */
export function meshOptions(settings: Settings, boot: Boot): MeshOptions {
  const mailbox = {
    ...(settings.mailboxMessages !== undefined && { maxMessages: settings.mailboxMessages }),
    ...(settings.mailboxBytes !== undefined && { maxBytes: settings.mailboxBytes }),
    ...(settings.mailboxOverflow !== undefined && {
      overflow: settings.mailboxOverflow as NonNullable<MeshOptions["mailbox"]>["overflow"] & {},
    }),
  };
  const storeNode = settings.storeNode ?? settings.node;
  return {
    ...(!hasOnlyKinds(settings) && fixedAgents(settings, boot)),
    ...(settings.kinds !== undefined && { kinds: pathToFileURL(settings.kinds) }),
    ...(settings.remoteKinds !== undefined && { remoteKinds: settings.remoteKinds }),
    ...(settings.llm !== undefined && { llm: settings.llm }),
    ...(settings.maxActive !== undefined && { maxActive: settings.maxActive }),
    ...(boot.from !== undefined && { from: boot.from }),
    mailbox,
    dataDir: settings.data,
    ...(settings.store !== undefined && {
      store: {
        url: settings.store,
        ...(storeNode !== undefined && { node: storeNode }),
      },
    }),
    log: settings.log,
    signal: boot.signal,
    onProgress: boot.onProgress,
    ...(boot.fresh === true && { fresh: true }),
    ...(boot.logFile !== undefined && { logFile: boot.logFile }),
    ...(settings.logBodies !== undefined && { logBodies: settings.logBodies }),
    ...(settings.watch !== undefined && { watch: settings.watch }),
    ...(settings.workers !== undefined && { workers: settings.workers }),
    ...(settings.heartbeat !== undefined && { heartbeatMs: settings.heartbeat }),
    ...(settings.dataWait !== undefined && { dataWaitMs: settings.dataWait }),
    ...(settings.watchdog !== undefined && { watchdogMs: settings.watchdog }),
    ...(settings.checkpoint !== undefined && { checkpointMs: settings.checkpoint }),
    ...(settings.maxPayload !== undefined && { maxPayloadBytes: settings.maxPayload }),
    ...(settings.maxDeliveries !== undefined && { maxDeliveries: settings.maxDeliveries }),
    ...(settings.custody !== undefined && { custodyBytes: settings.custody }),
    ...(settings.overflow !== undefined && { overflowBytes: settings.overflow }),
    ...(settings.restart !== undefined && { restart: settings.restart }),
    ...(settings.predictor !== undefined && { predictor: settings.predictor }),
    ...(settings.trust !== undefined && { trust: settings.trust }),
    ...(settings.values !== undefined && { values: settings.values }),
    ...(settings.seed !== undefined && { seed: settings.seed }),
    ...(settings.join !== undefined && { nodes: nodeOptions(settings, settings.join) }),
  };
}

function fixedAgents(settings: Settings, boot: Boot): MeshOptions {
  const { sectors, clusters, agents, traces } = settings;
  return {
    agent: agentOption(settings.agent),
    ...(traces !== undefined && { agentOptions: { traces } }),
    topology: {
      ...boot.from?.topology,
      sectors,
      clustersPerSector: clusters,
      agentsPerCluster: agents,
      ...(settings.classes !== undefined && { classes: settings.classes }),
      ...(settings.growth !== undefined && { growth: settings.growth }),
    },
  };
}

/** The `nodes` option for the server at `join`. */
export function nodeOptions(settings: Settings, join: string): NodeOptions {
  const { joinCreds, joinUser, joinPassword, joinToken, joinCa, joinCert, joinKey } = settings;
  const tls = {
    ...(joinCa !== undefined && { ca: joinCa }),
    ...(joinCert !== undefined && { cert: joinCert }),
    ...(joinKey !== undefined && { key: joinKey }),
  };
  return {
    join,
    ...(settings.node !== undefined && { name: settings.node }),
    ...(settings.meshName !== undefined && { mesh: settings.meshName }),
    ...(settings.nodes !== undefined && { expected: settings.nodes }),
    ...(settings.lease !== undefined && { leaseMs: settings.lease }),
    ...(settings.sharedStore !== undefined && { sharedStore: settings.sharedStore }),
    ...(settings.frames !== undefined && { frames: settings.frames }),
    ...(settings.joinSecret !== undefined && { secret: settings.joinSecret }),
    ...(joinCreds !== undefined && { credentials: joinCreds }),
    ...(joinUser !== undefined && { user: joinUser }),
    ...(joinPassword !== undefined && { password: joinPassword }),
    ...(joinToken !== undefined && { token: joinToken }),
    ...(Object.keys(tls).length > 0 && { tls }),
  };
}

/** A string is always a path. Other values are validated by the mesh. */
function agentOption(agent: Settings["agent"]): MeshOptions["agent"] {
  if (agent === undefined) return traceAgent();
  return typeof agent === "string" ? pathToFileURL(agent) : agent;
}

/** The default agent module of `start`. */
export function traceAgent(): URL {
  return codeUrl("testing/demo/trace-agent.ts");
}

/** Converts settings to mesh options. */

import { pathToFileURL } from "node:url";
import type { Cut } from "../../../base/api/mesh/cut.ts";
import type { MeshEvents } from "../../../base/api/mesh/mesh-events.ts";
import type { MeshOptions } from "../../../base/api/mesh/mesh-options.ts";
import type { NodeOptions } from "../../../base/api/mesh/node-api.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { codeUrl } from "../../../base/platform/package-files.ts";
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
  const { mailboxMessages: maxMessages, mailboxBytes: maxBytes } = settings;
  const mailbox = defined({ maxMessages, maxBytes, overflow: settings.mailboxOverflow });
  const storeNode = settings.storeNode ?? settings.node;
  return {
    ...defined({ agentOptions: settings.agentOptions }),
    ...(!hasOnlyKinds(settings) && fixedAgents(settings, boot)),
    ...(settings.kinds !== undefined && { kinds: pathToFileURL(settings.kinds) }),
    mailbox: mailbox as NonNullable<MeshOptions["mailbox"]>,
    dataDir: settings.data,
    ...(settings.store !== undefined && {
      store: {
        url: settings.store,
        ...defined({ node: storeNode, passwordFile: settings.storePasswordFile }),
        ...defined({ agents: settings.storeAgents as "local" | undefined }),
      },
    }),
    log: settings.log,
    signal: boot.signal,
    onProgress: boot.onProgress,
    ...(boot.fresh === true && { fresh: true }),
    ...defined({
      remoteKinds: settings.remoteKinds,
      treeChanges: settings.treeChanges,
      schedules: settings.schedules,
      llm: settings.llm,
      maxActive: settings.maxActive,
      from: boot.from,
      logFile: boot.logFile,
      logBodies: settings.logBodies,
      watch: settings.watch,
      workers: settings.workers,
      heartbeatMs: settings.heartbeat,
      backups: settings.backups,
      alerts: settings.alerts,
      dataWaitMs: settings.dataWait,
      watchdogMs: settings.watchdog,
      checkpointMs: settings.checkpoint,
      maxPayloadBytes: settings.maxPayload,
      maxDeliveries: settings.maxDeliveries,
      custodyBytes: settings.custody,
      overflowBytes: settings.overflow,
      restart: settings.restart,
      supervision: settings.supervision,
      predictor: settings.predictor,
      trust: settings.trust,
      seed: settings.seed,
    }),
    ...(settings.join !== undefined && { nodes: nodeOptions(settings, settings.join) }),
  };
}

function fixedAgents(settings: Settings, boot: Boot): MeshOptions {
  const { sectors, clusters, agents, traces, tree } = settings;
  if (tree !== undefined)
    return { tree, ...(settings.agent !== undefined && { agent: agentOption(settings.agent) }) };
  return {
    agent: agentOption(settings.agent),
    ...(traces !== undefined && { agentOptions: { ...settings.agentOptions, traces } }),
    topology: {
      ...boot.from?.topology,
      sectors,
      clustersPerSector: clusters,
      agentsPerCluster: agents,
      ...defined({ classes: settings.classes, growth: settings.growth }),
    },
  };
}

/** The value of `--join` for nodes whose PostgreSQL store carries their messages. */
export const JOIN_STORE = "store";

/** The `nodes` option for the server at `join`. */
export function nodeOptions(settings: Settings, join: string): NodeOptions {
  const { joinCreds, joinUser, joinPassword, joinToken, joinCa, joinCert, joinKey } = settings;
  const tls = defined({ ca: joinCa, cert: joinCert, key: joinKey });
  return {
    ...(join !== JOIN_STORE && { join }),
    ...defined({
      name: settings.node,
      mesh: settings.meshName,
      expected: settings.nodes,
      leaseMs: settings.lease,
      sharedStore: settings.sharedStore,
      frames: settings.frames,
      secret: settings.joinSecret,
      credentials: joinCreds,
      user: joinUser,
      password: joinPassword,
      token: joinToken,
    }),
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

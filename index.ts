/** The public entry point of mesh-30k. */
export {
  type Behavior,
  type CleanupReason,
  defineAgent,
  type Probe,
  type Received,
  type UntimedWait,
} from "./base/api/actor/behavior.ts";
export type {
  ActorContext,
  AgentDelegateOptions,
  AskOptions,
  Envelope,
  OperationEnvelope,
  Priority,
  SendOptions,
  SpawnOptions,
  TellOptions,
  Timer,
  Timers,
  TokenRequest,
} from "./base/api/actor/context.ts";
export type { ErrorDetails } from "./base/api/actor/error-details.ts";
export {
  AgentFailedError,
  AskCycleError,
  InvalidOptionError,
  MeshError,
  MeshStoppedError,
  PayloadTooLargeError,
  SpawnLimitError,
  UndeliverableError,
  UnknownActorError,
} from "./base/api/actor/errors.ts";
export * from "./base/api/actor/event-type.ts";
export { later } from "./base/api/actor/later.ts";
export {
  type AcknowledgeMessage,
  type AnswerMessage,
  type AskMessage,
  type CircuitBreakerMessage,
  type Compensation,
  type CoordinationMessage,
  type DelegateMessage,
  type FreezeMessage,
  type HeartbeatMessage,
  type MeshMessage,
  type ProtocolMessage,
  ROUTING_STRATEGIES,
  type RoutingStrategy,
  type ThawMessage,
  VERBS,
  type Verb,
} from "./base/api/actor/message.ts";
export type { AgentClock, AgentLog, Clock, Log, Random } from "./base/api/actor/ports.ts";
export type { Receipt, ReceiptStatus } from "./base/api/actor/receipt.ts";
export type { ActorRef, RoleRef, Target } from "./base/api/actor/ref.ts";
export { RefusalError, type RefusalReason, refuse } from "./base/api/actor/refusal.ts";
export type { Presence, RemoteSystem } from "./base/api/actor/remote-system.ts";
export {
  type Answer,
  type Conflict,
  type ConflictDetail,
  type ConflictType,
  conflict,
  type Ready,
  type Result,
  ready,
  type Transit,
  type Trinary,
} from "./base/api/actor/result.ts";
export type { Signal } from "./base/api/actor/signal.ts";
export { UnsupportedValueError } from "./base/api/actor/unsupported-value.ts";
export type * from "./base/api/mesh/agent-api.ts";
export type {
  Backup,
  BackupFile,
  BackupManifest,
  BackupOptions,
  BackupProgress,
  BackupResult,
  BackupSchedule,
  BackupStatus,
} from "./base/api/mesh/backup-api.ts";
export type * from "./base/api/mesh/broadcast-api.ts";
export type {
  Cut,
  CutGather,
  CutMessage,
  CutOperation,
  CutShare,
  CutSnapshot,
} from "./base/api/mesh/cut.ts";
export { CutError } from "./base/api/mesh/cut.ts";
export type * from "./base/api/mesh/dead-letter-api.ts";
export type * from "./base/api/mesh/inspection-api.ts";
export { LlmError } from "./base/api/mesh/llm-api.ts";
export type * from "./base/api/mesh/mesh-api.ts";
export type { MeshWithKinds } from "./base/api/mesh/mesh-api.ts";
export type * from "./base/api/mesh/mesh-events.ts";
export type * from "./base/api/mesh/mesh-options.ts";
export type {
  FrameTransport,
  LostNode,
  NodeOptions,
  NodeStatus,
  Nodes,
  NodesStatus,
  SharedRecord,
} from "./base/api/mesh/node-api.ts";
export type * from "./base/api/mesh/operation-api.ts";
export type * from "./base/api/mesh/role-queries.ts";
export type { CascadeSchedule } from "./base/api/mesh/schedule-api.ts";
export type * from "./base/api/mesh/status-api.ts";
export type * from "./base/api/mesh/supervision.ts";
export type * from "./base/api/mesh/task-api.ts";
export type * from "./base/api/mesh/tree.ts";
export type * from "./base/api/mesh/tree-access.ts";
export type {
  AllForecastOptions,
  AllOptions,
  AllOutcome,
  AllProgress,
  AllResult,
  AllSkipReason,
  KindDelegateOptions,
} from "./base/api/named/all.ts";
export type * from "./base/api/named/browse.ts";
export { DestroyError, type DestroyFailure } from "./base/api/named/destroy-error.ts";
export type * from "./base/api/named/device-access.ts";
export type * from "./base/api/named/devices.ts";
export type * from "./base/api/named/events.ts";
export type * from "./base/api/named/every.ts";
export type {
  AgentHandle,
  CallOptions,
  GroupHandle,
  NamedAccess,
  OneWayHandle,
  OneWayOptions,
} from "./base/api/named/handle.ts";
export {
  type Action,
  defineKind,
  type Kind,
  type KindDefinition,
  type PreparedAction,
  type ValidatedAction,
} from "./base/api/named/kind.ts";
export type {
  AccessRequest,
  CallOrigin,
  ContextOf,
  CronOptions,
  Declarations,
  EmitOptions,
  KindContext,
  LoadContext,
  ReadContext,
  Register,
  RuleContext,
  Schedule,
  ScheduledCall,
  User,
} from "./base/api/named/kind-context.ts";
export type {
  Llm,
  LlmEvent,
  LlmRequest,
  LlmResult,
  LlmStream,
  LlmTools,
} from "./base/api/named/llm.ts";
export {
  type ActionTool,
  type ActionToolOptions,
  actionTool,
  defineTool,
  type FunctionTool,
  type ToolCallContext,
  type ToolDescription,
} from "./base/api/named/llm-tools.ts";
export type * from "./base/api/named/mqtt.ts";
export type {
  ActionActivity,
  ActionOutline,
  AgentDetails,
  KindActivity,
  KindCounts,
  KindOutline,
  NamedAgents,
  RankedAgent,
  RankingQuery,
  UnreadableStates,
} from "./base/api/named/named-agents.ts";
export type * from "./base/api/named/queries.ts";
export type * from "./base/api/named/runs.ts";
export type * from "./base/api/named/services.ts";
export {
  type ReceivedSignal,
  type ReceiveOptions,
  type SignalType,
  signal,
} from "./base/api/named/signals.ts";
export type { StandardSchema } from "./base/api/named/standard-schema.ts";
export type * from "./base/api/named/steps.ts";
export * from "./base/api/named/tables.ts";
export type * from "./base/api/named/transfer.ts";
export type * from "./base/api/named/watches.ts";
export type { CloseReason } from "./base/api/protocol/frames.ts";
export type * from "./base/api/services/alert-api.ts";
export type * from "./base/api/services/backlog-api.ts";
export type * from "./base/api/services/circuit-api.ts";
export type * from "./base/api/services/conflict-api.ts";
export type * from "./base/api/services/failure-api.ts";
export type * from "./base/api/services/freeze-api.ts";
export type * from "./base/api/services/heal-api.ts";
export type * from "./base/api/services/incident-api.ts";
export type { Journal, JournalRestored, JournalStatus } from "./base/api/services/journal-api.ts";
export type * from "./base/api/services/live-api.ts";
export type * from "./base/api/services/log-api.ts";
export type * from "./base/api/services/mode-api.ts";
export type * from "./base/api/services/reload-api.ts";
export type * from "./base/api/services/restart-api.ts";
export type * from "./base/api/services/roles-api.ts";
export type * from "./base/api/services/scale-api.ts";
export type * from "./base/api/services/store-api.ts";
export type * from "./base/api/services/tap-api.ts";
export type * from "./base/api/services/threat-api.ts";
export type * from "./base/api/services/trace-api.ts";
export type * from "./base/api/services/trust-api.ts";
export type * from "./base/api/services/why-api.ts";
export type { RemoteClockReading } from "./base/coordination/clocks/remote-clocks.ts";
export type { Kpi } from "./base/coordination/kpis/kpi.ts";
export type { Kpis } from "./base/coordination/kpis/kpis.ts";
export type { ArrivalTime } from "./base/coordination/planning/arrival-time.ts";
export type { QuorumDecision, QuorumOf } from "./base/coordination/planning/quorum.ts";
export type {
  AgentHealth,
  DownReason,
  LastError,
} from "./base/coordination/registry/agent-health.ts";
export { isReady, notifyReady } from "./base/platform/deploys.ts";
export { meshMetrics } from "./console/cli/mesh-metrics.ts";
export { type MeshServer, type ServeOptions, serveMesh } from "./console/cli/serve-mesh.ts";
export { createMesh } from "./create-mesh.ts";
export type * from "./features/network/web/api.ts";
export { attachMesh } from "./features/network/web/attach-mesh.ts";
export type { ActorResource } from "./mailbox/actor-resource.ts";
export { type AskLlmOptions, askLlm } from "./runtime/main/ask-llm.ts";
export {
  type AgentChange,
  type CutDiff,
  diffCuts,
  type MessageChange,
} from "./storage/freeze/cut-diff.ts";
export { readCut, writeCut } from "./storage/freeze/cut-file.ts";

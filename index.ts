/** The public entry point of mesh-30k. */
export {
  type Behavior,
  type CleanupReason,
  defineAgent,
  type Probe,
  type Received,
  type UntimedWait,
} from "./api/actor/behavior.ts";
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
} from "./api/actor/context.ts";
export type { ErrorDetails } from "./api/actor/error-details.ts";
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
} from "./api/actor/errors.ts";
export * from "./api/actor/event-type.ts";
export { later } from "./api/actor/later.ts";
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
} from "./api/actor/message.ts";
export type { AgentClock, AgentLog, Clock, Log, Random } from "./api/actor/ports.ts";
export type { Receipt, ReceiptStatus } from "./api/actor/receipt.ts";
export type { ActorRef, RoleRef, Target } from "./api/actor/ref.ts";
export { RefusalError, type RefusalReason, refuse } from "./api/actor/refusal.ts";
export type { Presence, RemoteSystem } from "./api/actor/remote-system.ts";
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
} from "./api/actor/result.ts";
export type { Signal } from "./api/actor/signal.ts";
export { UnsupportedValueError } from "./api/actor/unsupported-value.ts";
export type * from "./api/mesh/agent-api.ts";
export type {
  Backup,
  BackupFile,
  BackupManifest,
  BackupOptions,
  BackupProgress,
  BackupResult,
  BackupSchedule,
  BackupStatus,
} from "./api/mesh/backup-api.ts";
export type * from "./api/mesh/broadcast-api.ts";
export type {
  Cut,
  CutGather,
  CutMessage,
  CutOperation,
  CutShare,
  CutSnapshot,
} from "./api/mesh/cut.ts";
export { CutError } from "./api/mesh/cut.ts";
export type * from "./api/mesh/dead-letter-api.ts";
export type * from "./api/mesh/inspection-api.ts";
export { LlmError } from "./api/mesh/llm-api.ts";
export type * from "./api/mesh/mesh-api.ts";
export type { MeshWithKinds } from "./api/mesh/mesh-api.ts";
export type * from "./api/mesh/mesh-events.ts";
export type * from "./api/mesh/mesh-options.ts";
export type {
  FrameTransport,
  LostNode,
  NodeOptions,
  NodeStatus,
  Nodes,
  NodesStatus,
  SharedRecord,
} from "./api/mesh/node-api.ts";
export type * from "./api/mesh/operation-api.ts";
export type * from "./api/mesh/role-queries.ts";
export type { CascadeSchedule } from "./api/mesh/schedule-api.ts";
export type * from "./api/mesh/status-api.ts";
export type * from "./api/mesh/supervision.ts";
export type * from "./api/mesh/task-api.ts";
export type * from "./api/mesh/tree.ts";
export type * from "./api/mesh/tree-access.ts";
export type {
  AllForecastOptions,
  AllOptions,
  AllOutcome,
  AllProgress,
  AllResult,
  AllSkipReason,
  KindDelegateOptions,
} from "./api/named/all.ts";
export type * from "./api/named/browse.ts";
export { DestroyError, type DestroyFailure } from "./api/named/destroy-error.ts";
export type * from "./api/named/device-access.ts";
export type * from "./api/named/devices.ts";
export type * from "./api/named/events.ts";
export type * from "./api/named/every.ts";
export type {
  AgentHandle,
  CallOptions,
  GroupHandle,
  NamedAccess,
  OneWayHandle,
  OneWayOptions,
} from "./api/named/handle.ts";
export {
  type Action,
  defineKind,
  type Kind,
  type KindDefinition,
  type PreparedAction,
  type ValidatedAction,
} from "./api/named/kind.ts";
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
} from "./api/named/kind-context.ts";
export type { Llm, LlmEvent, LlmRequest, LlmResult, LlmStream, LlmTools } from "./api/named/llm.ts";
export {
  type ActionTool,
  type ActionToolOptions,
  actionTool,
  defineTool,
  type FunctionTool,
  type ToolCallContext,
  type ToolDescription,
} from "./api/named/llm-tools.ts";
export type * from "./api/named/mqtt.ts";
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
} from "./api/named/named-agents.ts";
export type * from "./api/named/queries.ts";
export type * from "./api/named/runs.ts";
export type * from "./api/named/services.ts";
export {
  type ReceivedSignal,
  type ReceiveOptions,
  type SignalType,
  signal,
} from "./api/named/signals.ts";
export type { StandardSchema } from "./api/named/standard-schema.ts";
export type * from "./api/named/steps.ts";
export * from "./api/named/tables.ts";
export type * from "./api/named/transfer.ts";
export type * from "./api/named/watches.ts";
export type { CloseReason } from "./api/protocol/frames.ts";
export type * from "./api/services/alert-api.ts";
export type * from "./api/services/backlog-api.ts";
export type * from "./api/services/circuit-api.ts";
export type * from "./api/services/conflict-api.ts";
export type * from "./api/services/failure-api.ts";
export type * from "./api/services/freeze-api.ts";
export type * from "./api/services/heal-api.ts";
export type * from "./api/services/incident-api.ts";
export type { Journal, JournalRestored, JournalStatus } from "./api/services/journal-api.ts";
export type * from "./api/services/live-api.ts";
export type * from "./api/services/log-api.ts";
export type * from "./api/services/mode-api.ts";
export type * from "./api/services/reload-api.ts";
export type * from "./api/services/restart-api.ts";
export type * from "./api/services/roles-api.ts";
export type * from "./api/services/scale-api.ts";
export type * from "./api/services/store-api.ts";
export type * from "./api/services/tap-api.ts";
export type * from "./api/services/threat-api.ts";
export type * from "./api/services/trace-api.ts";
export type * from "./api/services/trust-api.ts";
export type * from "./api/services/why-api.ts";
export { meshMetrics } from "./console/cli/mesh-metrics.ts";
export { type MeshServer, type ServeOptions, serveMesh } from "./console/cli/serve-mesh.ts";
export type { RemoteClockReading } from "./coordination/clocks/remote-clocks.ts";
export type { Kpi } from "./coordination/kpis/kpi.ts";
export type { Kpis } from "./coordination/kpis/kpis.ts";
export type { ArrivalTime } from "./coordination/planning/arrival-time.ts";
export type { QuorumDecision, QuorumOf } from "./coordination/planning/quorum.ts";
export type { AgentHealth, DownReason, LastError } from "./coordination/registry/agent-health.ts";
export { createMesh } from "./create-mesh.ts";
export type { ActorResource } from "./mailbox/actor-resource.ts";
export type * from "./network/web/api.ts";
export { attachMesh } from "./network/web/attach-mesh.ts";
export { isReady, notifyReady } from "./platform/deploys.ts";
export { type AskLlmOptions, askLlm } from "./runtime/main/ask-llm.ts";
export {
  type AgentChange,
  type CutDiff,
  diffCuts,
  type MessageChange,
} from "./storage/freeze/cut-diff.ts";
export { readCut, writeCut } from "./storage/freeze/cut-file.ts";

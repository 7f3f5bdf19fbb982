/**
 * The calls between nodes. Names, argument order and the keys of arguments and results are sent on the wire, so nodes
 * of different versions must agree on them.
 */

import type { LetterOwners } from "../../../../actors/inspection/dead-letters.ts";
import type { LetterFilter, MatchedLetter } from "../../../../actors/inspection/replay-all.ts";
import type { AskOptions, TellOptions } from "../../../../base/api/actor/context.ts";
import type { ReceiptStatus } from "../../../../base/api/actor/receipt.ts";
import type { RefusalReason } from "../../../../base/api/actor/refusal.ts";
import type { Answer } from "../../../../base/api/actor/result.ts";
import type { DeadLetters, DiscardFilter } from "../../../../base/api/mesh/dead-letter-api.ts";
import type { AgentListFilter, ListedAgent } from "../../../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../../../base/api/mesh/mesh-api.ts";
import type { FoundChild } from "../../../../base/api/mesh/mesh-services.ts";
import type {
  DelegateOptions,
  DelegationResult,
  OperationProgress,
  ResumeOptions,
} from "../../../../base/api/mesh/operation-api.ts";
import type { CircuitFailure } from "../../../../base/api/services/circuit-failure.ts";
import type { Decision, InboxItem } from "../../../../base/api/services/conflict-api.ts";
import type {
  FreezeOptions,
  FreezeResult,
  Frozen,
  ThawResult,
} from "../../../../base/api/services/freeze-api.ts";
import type { HealResult } from "../../../../base/api/services/heal-api.ts";
import type { ReloadOptions, ReloadResult } from "../../../../base/api/services/reload-api.ts";
import type {
  GrowOptions,
  GrowResult,
  ShrinkOptions,
  ShrinkResult,
} from "../../../../base/api/services/scale-api.ts";
import type { Hop, RecordedOperation, Trace } from "../../../../base/api/services/trace-api.ts";
import type { Asked } from "../../../../operations/orchestrator/operation-request.ts";
import type { Posted } from "../../../named/events/notices.ts";
import type { KnownOperation, OperationEnd } from "../gateway/operation-records.ts";
import type { FromDevice, SessionFacts, ToDevice } from "../transport/device-relay.ts";
import type { PassedCall } from "./agenda.ts";
import type { OfferedResult } from "./joined-results.ts";
import type { IdState } from "./operation-ids.ts";

/** How an inbox item was decided. */
export interface InboxEnding extends Decision {
  readonly itemId: string;
  readonly state: Exclude<InboxItem["state"], "open">;
}

/** One node's part of a trace, with the node that its first message came from. */
export interface TracePart extends Trace {
  readonly before?: { readonly node: string; readonly messageId: string };
}

/** One node's operation history. */
export interface NodeHistory {
  readonly operations: readonly RecordedOperation[];
  /** Ids of the operations of which the node knows only its own part. */
  readonly parts: readonly string[];
}

/** The result of trying a module version on one node. `why` is set if the version must be rolled back. */
export interface TrialResult {
  readonly why?: string;
}

/** The signature of each call, by name. A handler may return its result or a promise of it. */
export interface Calls {
  hear(name: string, message: unknown): void;
  replay(id: number): boolean;
  /** One page of the node's letters that match, by rising id. */
  "letters.match"(filter: LetterFilter, afterId: number): MatchedLetter[];
  "letters.discard"(filter: DiscardFilter): Awaited<ReturnType<DeadLetters["discard"]>>;
  "letters.delete"(owners: LetterOwners): number;
  "resets.erase"(kind: string, where: object): number;
  kill: Mesh["kill"];
  inspect(address: string): ReturnType<Mesh["inspect"]>;
  why: Mesh["why"];
  heal(target: string, dryRun: boolean): HealResult;

  /** Answers when the operation has ended. */
  "agenda.call"(call: PassedCall): OfferedResult;
  "agenda.reset"(name: string): void;
  "agenda.abort"(token: string): void;
  "agenda.progress"(token: string, progress: OperationProgress): void;

  "agents.list"(filter: AgentListFilter): readonly ListedAgent[];

  "child.ask"(
    address: string,
    message: unknown,
    options: AskOptions,
  ): Answer | { readonly refusal: RefusalReason };
  "child.tell"(
    address: string,
    message: unknown,
    options: TellOptions,
  ): Exclude<ReceiptStatus, "waiting">;
  "child.inspect"(address: string): ReturnType<Mesh["inspect"]>;
  "child.list"(filter: AgentListFilter, name: string): readonly ListedAgent[];
  "child.resolve": Mesh["resolveName"];
  "child.find"(name: string): FoundChild | null;
  "child.browse": Mesh["browse"];
  "child.restart": Mesh["restart"];
  "child.kill": Mesh["kill"];
  /** Answers when the task has ended. `token` identifies it for an abort. */
  "child.delegate"(token: string, task: unknown, options: DelegateOptions): DelegationResult;
  "child.abort-task"(token: string): void;

  "circuits.trip": Mesh["circuits"]["trip"];
  "circuits.reset": Mesh["circuits"]["reset"];
  "circuits.fail"(failure: CircuitFailure): boolean;

  "conflicts.list": Mesh["conflicts"]["list"];
  "conflicts.total": Mesh["conflicts"]["total"];
  "conflicts.get": Mesh["conflicts"]["get"];
  "conflicts.verify": Mesh["conflicts"]["verify"];
  "conflicts.resolve": Mesh["conflicts"]["resolve"];

  /** Attaches a device whose socket is on the calling node. `from` is the key (name and incarnation) of that node. */
  "devices.attach"(
    from: string,
    link: number,
    kind: string,
    key: string,
    claimed: readonly string[],
    joinedMs: number,
    schedules: boolean | undefined,
    facts: SessionFacts,
  ): void;
  "devices.from"(from: string, items: readonly FromDevice[]): void;
  "devices.to"(from: string, items: readonly ToDevice[]): void;

  /** Waits until the node sees no takeover or handover. */
  "freeze.steady"(): void;
  /** Waits until the node has paused for this revision of the shared configuration. */
  "freeze.stands"(revision: number): FreezeResult;
  /** Waits until the node has resumed for this revision. */
  "freeze.goes"(revision: number): unknown;
  "freeze.settled"(): void;
  /** Encodes the node's cut, which `freeze.piece` then returns in chunks. */
  "freeze.cut"(): { readonly bytes: number; readonly sectors: readonly number[] };
  "freeze.piece"(from: number): Uint8Array;
  "freeze.may-thaw"(): void;
  "freeze.part"(scope: string, options: FreezeOptions): FreezeResult;
  "freeze.thaw-part"(scope: string): ThawResult;
  "freeze.role"(scope: string, options: FreezeOptions): FreezeResult | null;
  "freeze.thaw-role"(scope: string): ThawResult | null;
  "freeze.thaw-parts"(): ThawResult;
  "freeze.frozen"(): readonly Frozen[];

  "inbox.list": Mesh["inbox"]["list"];
  "inbox.show": Mesh["inbox"]["show"];
  "inbox.approve"(itemId: string, decision: Decision): InboxItem;
  "inbox.deny"(itemId: string, decision: Decision): InboxItem;
  "inbox.close"(itemId: string, decision: Decision): InboxItem;
  "inbox.comment": Mesh["inbox"]["comment"];
  "inbox.endings"(itemIds: readonly string[]): readonly InboxEnding[];

  logs: Mesh["logs"];

  /** Begins a graceful stop of the node. */
  stop(): void;
  "named.events"(notices: readonly Posted[]): void;

  /** The numbers of the operations that the node with this link key started. */
  "operations.of"(key: string): readonly number[];
  "operations.known"(key: string, operation: number): KnownOperation | null;
  "operations.had"(messageId: string): boolean;
  /** Reports a lost node whose operations wait for a successor. */
  "operations.lost"(key: string): void;
  "operations.state"(id: string): IdState;
  /** Answers when the operation has ended. */
  "operations.join"(asked: Asked): OfferedResult;
  /** Resumes an offered result, or one of its phases. */
  "operations.resume"(number: number, phase: number | null, options: ResumeOptions): OfferedResult;
  "operations.cancel": Mesh["operations"]["cancel"];
  /** Null if the node knows of no end. */
  "operations.end-of"(messageId: string, operation: number): OperationEnd | null;
  /** Passes on an end that the lost node with this link key has not sent to all. */
  "operations.end"(key: string, operation: number, end: OperationEnd): void;

  "quarantine.list": Mesh["quarantine"]["list"];
  "quarantine.show": Mesh["quarantine"]["show"];
  "quarantine.holds"(conflictId: string): boolean;
  "quarantine.release": Mesh["quarantine"]["release"];
  "quarantine.discard": Mesh["quarantine"]["discard"];

  /** Tries a new version of a module. `position` tells apart modules with the same file name. */
  "reload.try"(trial: string, file: string, position: number, options: ReloadOptions): TrialResult;
  "reload.end"(trial: string, why: string | null): readonly ReloadResult[];

  "scale.add"(agents: readonly number[], options: GrowOptions): GrowResult;
  "scale.admit"(agents: readonly number[], options: GrowOptions): GrowResult;
  "scale.remove"(agents: readonly number[], options: ShrinkOptions): ShrinkResult;

  "tasks.withdraw"(caller: string, agent: string, ids: readonly number[]): boolean;
  "tasks.reassign": Mesh["tasks"]["reassign"];

  "threats.lift": Mesh["threats"]["lift"];

  "traces.of"(target: string): TracePart;
  "traces.effects"(messageId: string, sender: string): readonly Hop[];
  "traces.operation": Mesh["traces"]["operation"];
  "traces.history"(limit: number | undefined): NodeHistory;
}

/** The name of a call. */
export type Call = keyof Calls;
/** The arguments of a call. */
export type Args<C extends Call> = Parameters<Calls[C]>;
/** The result of a call. */
export type Result<C extends Call> = Awaited<ReturnType<Calls[C]>>;
/** Handlers of some calls, by name. */
export type Handlers = {
  readonly [C in Call]?: (...args: Args<C>) => Result<C> | PromiseLike<Result<C>>;
};

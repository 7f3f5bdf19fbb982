import type { Behavior } from "../base/api/actor/behavior.ts";
import type { Random } from "../base/api/actor/ports.ts";
import type { ActorRef } from "../base/api/actor/ref.ts";
import type { AgentModule } from "../base/api/mesh/agent-api.ts";
import type { LlmAgentOptions } from "../base/api/mesh/llm-api.ts";
import type { Mesh, MeshWithKinds } from "../base/api/mesh/mesh-api.ts";
import type { MeshOptions } from "../base/api/mesh/mesh-options.ts";
import type { Tree, TreeChanges } from "../base/api/mesh/tree.ts";
import type { WithTree } from "../base/api/mesh/tree-access.ts";
import type { UntypedKinds } from "../base/api/named/handle.ts";
import type { AgentOptions, Link } from "../features/client/api.ts";
import type { ConnectOptions, MeshClient } from "../features/client/mesh/api.ts";
import type { ClientPolicy, ClientUser, Credentials } from "../features/network/web/api.ts";
import type { FaultMixName } from "./fault-mixes.ts";
import type { ScriptedLlm } from "./scripted-model.ts";

/** A behavior, or its imported module. Only children that the module exports survive a crash. */
export type AgentDefinition<State = unknown, Message = unknown, Answer = unknown> =
  | Behavior<State, Message, Answer>
  | (Omit<AgentModule, "default"> & { readonly default?: Behavior<State, Message, Answer> });

/** The code under test: `kinds`, `agent`, or both. */
export interface Definitions {
  /** Kinds by name: `{ lamp }`, or an imported module. */
  readonly kinds?: object | undefined;
  readonly agent?: AgentDefinition | undefined;
}

/** For `redeploy` of a mesh with a `tree`: the next tree, and its renames and removals, as for `createMesh`. */
export type NextTree = Pick<MeshOptions, "tree" | "treeChanges">;

/**
 * The options of `testMesh` besides the definitions. These defaults differ from `createMesh`: `seed` 1, `workers` 2,
 * `log` "warn", `maxActive` 1,024, and a `topology` of 10 agents in 2 sectors with room for 1,024 children.
 */
export interface TestMeshOptions
  extends Pick<
    MeshOptions,
    | "agentOptions"
    | "topology"
    | "tree"
    | "remoteKinds"
    | "maxActive"
    | "workers"
    | "mailbox"
    | "maxPayloadBytes"
    | "custodyBytes"
    | "overflowBytes"
    | "maxDeliveries"
    | "heartbeatMs"
    | "supervision"
    | "predictor"
    | "restart"
    | "checkpointMs"
    | "breakers"
    | "operators"
    | "schedules"
    | "log"
    | "seed"
  > {
  /** The model of `ctx.llm`: a script, or an endpoint as for `createMesh`. */
  readonly llm?: ScriptedLlm | LlmAgentOptions | undefined;
  /** The hooks and limits of `attachMesh`, for `connect`. By default everything is allowed. */
  readonly clients?: Partial<ClientPolicy> | undefined;
  /** The virtual time at the start, in ms since 1970. Default: 1 January 2030, 00:00 UTC. */
  readonly startMs?: number;
  /**
   * How long the virtual clock waits for a handler that awaits something outside the mesh, in real ms. After that,
   * `advance` and `settle` go on without the handler, and an awaited call lets virtual time follow real time. Default
   * 1,000.
   */
  readonly realWaitMs?: number;
  /**
   * Random faults, drawn from `seed`. `"crashes"`: workers crash, threads stall and the disk is slow. `"storm"`: the
   * process crashes too, as with `crash()`. Default `"none"`.
   */
  readonly faults?: FaultMixName;
  /**
   * Suspends each run as soon as it can be, so that every long wait is followed by a replay. After a warning of a mistake
   * in a workflow or a state, other than MESH_CODE_CHANGED, the next `advance`, `settle` or `stop` rejects with that code
   * and text, whatever `log` says. Default false.
   */
  readonly strict?: boolean;
}

/** What a test mesh has in addition to `Mesh`. */
export interface TestControls {
  /** With the same seed and code, threads interleave and `ctx.random` draws in the same way. */
  readonly seed: number;
  /** The virtual time, as `ctx.clock` gives it: ms since 1970. */
  readonly nowMs: number;
  /** The virtual wall clock, which dates follow: ms since 1970. It equals `nowMs` until `stepWallClock` is called. */
  readonly wallMs: number;
  /**
   * Sets the wall clock forward by `ms`, as NTP or a sleep of the machine does, or back if `ms` is negative. No time
   * passes. The mesh notices within a second of virtual time. Throws InvalidOptionError unless `ms` is finite.
   */
  stepWallClock(ms: number): void;
  /**
   * Lets `ms` of virtual time pass, and runs everything that is due until then.
   *
   * @example
   * await mesh.advance(24 * 3_600_000);
   */
  advance(ms: number): Promise<void>;
  /**
   * Lets time pass until no message is in flight; timers and schedules do not count. Rejects with MESH_TIMEOUT after
   * `timeoutMs` of virtual time, by default 60,000. It waits for an operation only if its T is within that time.
   *
   * @example
   * await mesh.get("counter", "visits", { oneWay: true }).add(1);
   * await mesh.settle();
   */
  settle(timeoutMs?: number): Promise<void>;
  /** Ends the random `faults`, and settles: for the checks at the end of a test. */
  endFaults(): Promise<void>;
  /**
   * Kills the process and starts it again from its simulated data directory. Open calls reject with MESH_STOPPED.
   * Handles and listeners keep working. `downMs` is the virtual time that passes before the start, by default 0.
   *
   * @example
   * await mesh.get("counter", "visits").add(1);
   * await mesh.crash();
   * await mesh.get("counter", "visits").add(1); // 2
   */
  crash(options?: { readonly downMs?: number }): Promise<void>;
  /**
   * Kills the worker of an agent (`lamp:porch`, an address or a ref), or without one every worker, and resolves when
   * the successor runs. Unfinished messages are delivered again.
   *
   * @example
   * await mesh.crashWorker("counter:visits");
   */
  crashWorker(agent?: string | ActorRef): Promise<void>;
  /**
   * Stops the mesh cleanly and starts it again on the same data, with new kinds: for tests of `migrate`.
   *
   * @example
   * const upgraded = await mesh.redeploy({ kinds: { counter: counterV2 } });
   */
  redeploy<Kinds extends object>(
    next: Definitions & NextTree & { readonly kinds: Kinds },
  ): Promise<TestMesh<Kinds>>;
  /** The same with a new `agent` or `tree`, or with unchanged code. */
  redeploy(next?: Definitions & NextTree): Promise<this>;
}

/** The network and the clock of a client or device in a test. */
export interface TestLinkOptions {
  /** Virtual time that a frame takes in each direction, ms. Default 0. */
  readonly latencyMs?: number;
  /** How far its clock is ahead of the mesh's, ms. Default 0. */
  readonly clockOffsetMs?: number;
}

/** Options of `connect`. With `token` or `headers`, the option `clients.authenticate` decides who the user is. */
export interface TestClientOptions extends TestLinkOptions, Omit<ConnectOptions, "url" | "ca"> {
  /** Becomes `ctx.caller.user`. Default: `{ id: "user-1" }`, and so on. */
  readonly user?: ClientUser;
  readonly headers?: Credentials["headers"];
}

/** Options of `join`. The join token defaults to the right one. */
export interface TestDeviceOptions extends TestLinkOptions, AgentOptions {}

/** Controls the link of a client or device. */
export interface TestLink {
  /** Breaks the connection, loses the frames on their way, and lets every reconnect fail. */
  cut(): void;
  /** Lets the next reconnect succeed. That is within 10 s of virtual time. */
  restore(): void;
}

/** Clients and devices of a test mesh. They reconnect after `crash` and `redeploy`, and their calls stay open. */
export interface TestLinks<Kinds = UntypedKinds> {
  /** As `connectMesh`. */
  connect(options?: TestClientOptions): Promise<MeshClient<Kinds> & TestLink>;
  /** As `joinMesh`. It needs the option `remoteKinds`. */
  join(options: TestDeviceOptions): Promise<Link<Kinds> & TestLink>;
}

/** The agents of a test mesh's topology, typed by their behavior. */
export interface TestAgents<Message = unknown, Answer = unknown> {
  readonly refs: readonly ActorRef<Message, Answer>[];
}

/** A mesh of named agents that runs on the calling thread in virtual time. */
export interface TestMesh<Kinds = UntypedKinds>
  extends MeshWithKinds<Kinds>,
    TestControls,
    TestLinks<Kinds> {}

/** The same for a mesh that has only `agent`. */
export interface AgentTestMesh<Message = unknown, Answer = unknown>
  extends Mesh,
    TestControls,
    TestAgents<Message, Answer> {}

/** The same for a mesh with a `tree`. `Roles` is the type of `agent`. */
export type TreeTestMesh<Roles = object> = WithTree<Mesh, Roles> &
  Omit<TestControls, "redeploy"> & {
    /**
     * Stops the mesh cleanly and starts it again on the same data, with new roles, a new tree or unchanged code. If the data
     * cannot follow the tree, it rejects with MESH_JOURNAL_MISMATCH, and the mesh is down until the next `redeploy`.
     */
    redeploy<Next extends object = Roles & object>(next?: {
      readonly agent?: Next;
      readonly tree?: Tree<NoInfer<Next>>;
      readonly treeChanges?: TreeChanges;
    }): Promise<TreeTestMesh<Next>>;
  };

/**
 * The default export of a module for `simulate --scenario`. It uses the mesh, and throws if the result is wrong. The
 * module may also export `options` for `testMesh`. `random` is seeded, so that a run can be replayed.
 */
export type Scenario<Kinds = UntypedKinds> = (
  mesh: TestMesh<Kinds>,
  run: { readonly random: Random },
) => Promise<void>;

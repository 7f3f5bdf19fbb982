import { behaviorAt, RoleBehaviors } from "../../actors/cell/role-behaviors.ts";
import type {
  DelegationReply,
  DelegationRequest,
} from "../../actors/messaging/agent-delegations.ts";
import type { Posts } from "../../actors/sending/posts.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { describeError } from "../../base/api/actor/error-details.ts";
import { InvalidOptionError, UndeliverableError } from "../../base/api/actor/errors.ts";
import { isRefusal, reasonOf } from "../../base/api/actor/refusal.ts";
import { isOver } from "../../base/coordination/registry/agent-state.ts";
import { RouteMark } from "../../base/coordination/routing/routes.ts";
import { answerPriority } from "../../mailbox/frame.ts";
import { ANY_AGENT, type Selector } from "../../operations/orchestrator/selection.ts";
import type { Ingress } from "./ingress.ts";

/** An agent with one of these marks may not reach other regions. */
const ISOLATED = RouteMark.REVOKED | RouteMark.SECTOR_SEALED | RouteMark.CLUSTER_SEALED;

/** The dependencies of {@link AgentTasks}. */
export interface AgentTaskPorts {
  readonly thread: ThreadContext;
  readonly posts: Posts;
  readonly selector: Selector;
  readonly ingress: Ingress;
  /** By module. */
  readonly behaviors: readonly Behavior[];
}

/** Main's side of `ctx.delegate`: puts the tasks of fixed agents into the queue, and answers them. */
export class AgentTasks {
  readonly #ports: AgentTaskPorts;
  /** What aborts each open task, by its agent and the id of that agent's ask. */
  readonly #open = new Map<string, AbortController>();
  readonly #hasGuards: boolean;

  constructor(ports: AgentTaskPorts) {
    this.#ports = ports;
    this.#hasGuards = ports.behaviors
      .flatMap((each) => (each instanceof RoleBehaviors ? [...each.byRole.values()] : [each]))
      .some(({ guarded }) => guarded !== undefined);
  }

  /** Takes a task, or without one the abort of the task that was sent with this id. */
  take(agent: number, id: number, request: DelegationRequest | undefined): void {
    const key = `${agent} ${id}`;
    if (request === undefined) this.#open.get(key)?.abort();
    else {
      const abort = new AbortController();
      this.#open.set(key, abort);
      void this.#run(agent, id, request, abort.signal).finally(() => this.#open.delete(key));
    }
  }

  async #run(
    agent: number,
    id: number,
    { task, options }: DelegationRequest,
    signal: AbortSignal,
  ): Promise<void> {
    const { thread, ingress } = this.#ports;
    try {
      // The agents of a pool may still be starting, or be between two incarnations.
      const { state } = thread.view.registry;
      const waitsForAgent = this.#allowedMembers(agent, options).some(
        (row) => row !== agent && !isOver(state[row]),
      );
      const result = await ingress.delegate(task, {
        ...options,
        signal,
        except: agent,
        isOfAgent: true,
        waitsForAgent,
      });
      this.#answer(agent, id, { result });
    } catch (error) {
      const maxBytes = thread.plan.maxPayloadBytes / 2;
      if (isRefusal(error)) this.#answer(agent, id, { refusal: reasonOf(error, maxBytes) });
      else this.#answer(agent, id, { error: JSON.stringify(describeError(error, maxBytes)) });
    }
  }

  /** The selected agents. Throws if the agent may not use them: a task comes from main, which passes every guard and seal. */
  #allowedMembers(
    agent: number,
    { to = ANY_AGENT, requiresCapabilities = [] }: DelegationRequest["options"],
  ): Int32Array {
    const { thread, selector, behaviors } = this.#ports;
    const { view, plan } = thread;
    if ((view.routes.marks[view.routes.homeOf(agent)] & ISOLATED) !== 0)
      throw new UndeliverableError(to, `${addressIn(view, agent)} is isolated`);
    const members = selector.withCapabilities(
      to === ANY_AGENT ? undefined : to,
      requiresCapabilities,
    );
    if (members.length === 1 && members[0] === agent)
      throw new InvalidOptionError(
        "to",
        to,
        "a selection with an agent other than the one that delegates",
      );
    const isGuarded = (row: number): boolean =>
      // Main does not know the behaviors of children.
      row >= view.topology.spawnBase ||
      (this.#hasGuards &&
        behaviorAt(behaviors[plan.moduleOf?.[row] ?? 0], view.topology, row).guarded !== undefined);
    if (members.some((row) => row !== agent && isGuarded(row)))
      throw new InvalidOptionError(
        "to",
        to,
        "fixed agents without `guarded`; ask any other, with its token",
      );
    return members;
  }

  #answer(agent: number, id: number, reply: DelegationReply): void {
    const { thread, posts } = this.#ports;
    thread.refreshClock();
    posts.sendAnswer(thread.view.topology.orchestrator, agent, id, reply, answerPriority(1, 1), 0);
    thread.nudge();
  }
}

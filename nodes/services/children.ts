import type { AskOptions, TellOptions } from "../../api/actor/context.ts";
import { type Receipt, WaitingReceipt } from "../../api/actor/receipt.ts";
import { isRefusal, RefusalError, type RefusalReason, reasonOf } from "../../api/actor/refusal.ts";
import type { Answer } from "../../api/actor/result.ts";
import type { Inspection } from "../../api/mesh/mesh-api.ts";
import type { RestartOptions, RestartResult } from "../../api/mesh/restart-api.ts";
import type { MainServices } from "../../runtime/main-services.ts";
import type { OtherNodes, RpcHandlers } from "../transport/node-rpc.ts";

/** Default ask timeout, and the extra time allowed for the request to the child's node, ms. */
const ASK_MS = 5_000;
const MORE_MS = 1_000;

interface Refused {
  readonly refusal: RefusalReason;
}

/** The address of a child as seen from another node. */
const ELSEWHERE = /^([^/]+)\/(spawned-\d+)$/;

/**
 * Forwards requests for spawned children to their node. A child lives on its parent's node and is numbered per node, so
 * other nodes address it with the node's name, as in `two/spawned-3`.
 *
 * A ref to a child is not valid on another node. A child's messages to other nodes are sent in the name, and with the
 * rights, of the agent that it descends from.
 */
export class DistributedChildren {
  readonly #mainServices: MainServices;
  readonly #nodes: OtherNodes;

  constructor(mainServices: MainServices, nodes: OtherNodes) {
    this.#mainServices = mainServices;
    this.#nodes = nodes;
  }

  /** Handlers for requests from other nodes. */
  get answers(): RpcHandlers {
    const { ingress, interventions, incidents } = this.#mainServices;
    return {
      "child.ask": async (address: string, message: unknown, options: AskOptions) =>
        ingress.ask(address, message, options).catch((error: unknown): Refused => {
          // As a value, because an error loses its class between nodes.
          if (isRefusal(error)) return { refusal: reasonOf(error) };
          throw error;
        }),
      "child.tell": async (address: string, message: unknown, options: TellOptions) =>
        this.#mainServices.tell(address, message, options),
      "child.inspect": (address: string) => interventions.inspect(address, incidents.of(address)),
      "child.restart": (address: string, options?: RestartOptions) =>
        interventions.restart(address, options),
      "child.kill": async (address: string) => interventions.kill(address),
    };
  }

  /** Returns undefined if the target is not a child on another node, as do the methods below. */
  ask(target: unknown, message: unknown, options: AskOptions = {}): Promise<Answer> | undefined {
    const { signal, ...rest } = options;
    signal?.throwIfAborted();
    const patienceMs = (options.timeoutMs ?? ASK_MS) + MORE_MS;
    const answer = this.#at<Answer | Refused>(target, "child.ask", [message, rest], patienceMs);
    return answer?.then((outcome) => {
      if (!("refusal" in outcome)) return outcome;
      throw new RefusalError(outcome.refusal.code, outcome.refusal.message, String(target));
    });
  }

  tell(target: unknown, message: unknown, options: TellOptions = {}): Receipt | undefined {
    const told = this.#at<"accepted">(target, "child.tell", [message, options]);
    if (told === undefined) return undefined;
    const receipt = new WaitingReceipt();
    told.then(
      (status) => receipt.settle(status),
      (error) => receipt.fail(error),
    );
    return receipt;
  }

  restart(target: string, options: RestartOptions = {}): Promise<RestartResult> | undefined {
    return this.#at(target, "child.restart", [options]);
  }

  kill(target: string): Promise<void> | undefined {
    return this.#at(target, "child.kill", []);
  }

  inspect(target: string): Promise<Inspection> | undefined {
    const [node] = target.split("/");
    return this.#at<Inspection>(target, "child.inspect", [])?.then((inspection) => {
      return { ...inspection, worker: `${node}/${inspection.worker}` };
    });
  }

  #at<T>(
    target: unknown,
    question: string,
    words: readonly unknown[],
    timeoutMs?: number,
  ): Promise<T> | undefined {
    const [, node, child] = (typeof target === "string" && ELSEWHERE.exec(target)) || [];
    if (node === undefined || node === this.#nodes.name) return undefined;
    return this.#nodes.ask(node, question, [child, ...words], timeoutMs) as Promise<T>;
  }
}

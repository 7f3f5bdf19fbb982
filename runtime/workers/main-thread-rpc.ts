/**
 * RPC from agents on a worker to their module's main-thread service. Calls are at-most-once and use the port that
 * closes when the thread exits: the caller dies with its thread, and later replies are dropped.
 */
import { MessagePort } from "node:worker_threads";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { AdapterService } from "../../base/api/mesh/agent-api.ts";
import { PendingRequests } from "../../base/platform/pending-requests.ts";

/** A request from a worker. */
interface Call {
  readonly kind: "call";
  readonly id: number;
  /** The module's index, or {@link MAIN_SERVICE} for the mesh's own service. */
  readonly module: number;
  readonly request: unknown;
}

/** Main's reply. An error loses its class between threads, so it is sent as a code and a message. */
interface Reply {
  readonly kind: "reply";
  readonly id: number;
  readonly value?: unknown;
  readonly error?: { readonly code: string; readonly sentence: string };
}

/** The module index that addresses the mesh's own service. */
export const MAIN_SERVICE = -1;

/** The worker's end. Pending calls are bounded by their callers: open turns and their stashes. */
export class MainThreadRpc {
  readonly #port: MessagePort;
  readonly #waiting = new PendingRequests();

  constructor(port: MessagePort) {
    this.#port = port;
    port.on("message", (reply: Reply) => {
      if (reply.kind === "reply") this.#onReply(reply);
    });
    // A pending call must not keep the thread alive.
    port.unref();
  }

  call(module: number, request: unknown): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#waiting.add({ resolve, reject }, (id) =>
        this.#port.postMessage({ kind: "call", id, module, request } satisfies Call),
      );
    });
  }

  #onReply({ id, value, error }: Reply): void {
    const waiter = this.#waiting.take(id);
    if (error === undefined) waiter?.resolve(value);
    else waiter?.reject(new MeshError(error.code, error.sentence));
  }
}

/** Answers a request that the start itself waits for, and that therefore cannot wait for the services. Undefined for any other. */
export type StartService = (module: number, request: unknown) => Promise<unknown> | undefined;

/** Main's end: answers the calls of one incarnation of a thread, once the services are open. */
export function serveAdapterServices(
  port: MessagePort,
  services: Promise<readonly AdapterService[]>,
  own: AdapterService = {},
  serveStart?: StartService,
): void {
  async function serve(module: number, request: unknown): Promise<unknown> {
    const service = module === MAIN_SERVICE ? own : (await services)[module];
    if (service?.call === undefined)
      throw new MeshError("MESH_NO_DESK", `module ${module} has no main-thread handler`);
    return service.call(request);
  }

  port.on("message", async ({ kind, id, module, request }: Call) => {
    if (kind !== "call") return;
    let reply: Reply;
    try {
      const value = await (serveStart?.(module, request) ?? serve(module, request));
      reply = { kind: "reply", id, value };
    } catch (error) {
      const { code = "MESH_DESK", message } = error as MeshError;
      reply = { kind: "reply", id, error: { code, sentence: message } };
    }
    port.postMessage(reply, reply.value instanceof MessagePort ? [reply.value] : []);
  });
  port.unref();
}

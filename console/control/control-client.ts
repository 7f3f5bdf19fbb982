/** Client side of the control socket: a connection to a mesh in another process. */

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { reviveError } from "../../base/api/actor/error-details.ts";
import type { Alert } from "../../base/api/services/alert-api.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { PendingRequests, type Waiter } from "../../base/platform/pending-requests.ts";
import { Deferred, withDeadline } from "../../base/platform/promises.ts";
import { untilAborted } from "../../base/platform/until-aborted.ts";
import type {
  CommandStreams,
  LaterResult,
  MeshConnection,
  Size,
} from "../command/mesh-connection.ts";
import { applyMemberChanges, type MemberChange } from "../dashboard/tree-names.ts";
import type { Role } from "../operator/role.ts";
import { pidPath, socketAddress, socketPath } from "../process/socket-path.ts";
import { ConsoleError, NoMeshError, RemoteError } from "../terminal/exit.ts";
import { LineReader } from "../terminal/lines.ts";
import { MAX_RESPONSE_BYTES, PROTOCOL, type Request, type Response } from "./protocol.ts";

/** Timeout for the first byte. A mesh sends it even while its workers hang, so silence means a blocked main thread. */
const HELLO_MS = 5_000;
/** Timeout for the rest of the greeting, which an app sends once it has loaded its console. */
const LOADING_MS = 120_000;

/** A call, or a watch, which stays pending and is resolved with every update. */
interface Pending extends Waiter {
  readonly onProgress?: ((progress: string) => void) | undefined;
  readonly streams?: CommandStreams | undefined;
  readonly onLater?: ((later: LaterResult) => void) | undefined;
}

/** A mesh connection over a Unix socket or a named pipe. */
export class ControlClient implements MeshConnection {
  readonly #socket: Socket;
  readonly #gone = new AbortController();
  readonly #pending = new PendingRequests<Pending>();
  readonly #greeted = new Deferred<void>();
  /** Set by the greeting, before `connect` hands the client out. */
  size!: Size;
  pid!: number;
  /** The final results of calls that have returned early, by their ids. */
  readonly #later = new Map<number, Deferred<unknown>>();
  #onNotice: ((line: string) => void) | undefined;
  #onAlert: ((alert: Alert) => void) | undefined;

  private constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Connects to the mesh of a data directory. Rejects with NoMeshError if none is listening. */
  static async connect(data: string, env: NodeJS.ProcessEnv): Promise<ControlClient> {
    const path = socketPath(data, env);
    const socket = await connectTo(path).catch((error) => {
      throw unreachable(error, data, path);
    });
    const client = new ControlClient(socket);
    await client.#greeting(data);
    return client;
  }

  /** Declares the front end of this connection, and permanently lowers its role to `role`. */
  narrow(face: "socket" | "mcp", role?: Role): void {
    this.#send({ as: { face, ...(role !== undefined && { role }) } });
  }

  /** Passes the mesh's alerts to `listener` from now on. */
  followAlerts(listener: (alert: Alert) => void): void {
    this.#onAlert = listener;
    this.#send({ alerts: true });
  }

  /** Passes a line for each incident to `listener` from now on. */
  followNotices(listener: (line: string) => void): void {
    this.#onNotice = listener;
    this.#send({ notices: true });
  }

  get gone(): AbortSignal {
    return this.#gone.signal;
  }

  call(
    command: string,
    args: Record<string, unknown>,
    signal?: AbortSignal,
    onProgress?: (progress: string) => void,
    order?: string,
    streams?: CommandStreams,
    onLater?: (later: LaterResult) => void,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const onAbort = (): void => {
        this.#pending.take(id)?.reject(signal?.reason);
        this.#send({ cancel: id });
      };
      const id = this.#pending.add({
        resolve: (data) => {
          this.#pending.take(id);
          resolve(data);
        },
        reject,
        onProgress,
        streams,
        onLater,
        cleanUp: () => signal?.removeEventListener("abort", onAbort),
      });
      signal?.addEventListener("abort", onAbort, { once: true });
      const more = {
        ...(onProgress && { progress: true }),
        ...(order && { order }),
        ...(streams && { streams: true }),
        ...(onLater && { later: true }),
      };
      this.#send({ id, command, arguments: args, ...more });
    });
  }

  watch(
    command: string,
    args: Record<string, unknown>,
    everyMs: number,
    onData: (data: unknown) => void,
    onFailure: (error: unknown) => void,
  ): () => void {
    const id = this.#pending.add({ resolve: onData, reject: onFailure });
    this.#send({ id, command, arguments: args, everyMs });
    return () => {
      if (this.#pending.take(id) !== undefined) this.#send({ cancel: id });
    };
  }

  async updateMembers(): Promise<boolean> {
    const { tree } = this.size;
    if (tree?.live === undefined) return false;
    this.gone.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const id = this.#pending.add({ resolve, reject });
    this.#send({ members: id });
    const changes = (await promise.finally(() => this.#pending.take(id))) as MemberChange[];
    applyMemberChanges(tree, changes);
    return changes.length > 0;
  }

  close(): void {
    this.#socket.end();
    // Do not wait for the server to close its side.
    this.#socket.unref();
  }

  async #greeting(data: string): Promise<void> {
    const tooLong = `the mesh sent a line longer than ${MAX_RESPONSE_BYTES} bytes`;
    const lines = new LineReader(
      MAX_RESPONSE_BYTES,
      (line) => this.#onResponse(JSON.parse(line) as Response),
      () => this.#lose(new ConsoleError("CONSOLE_SOCKET", tooLong)),
    );
    this.#socket.on("data", (chunk: Buffer) => lines.push(chunk));
    this.#socket.on("error", () => this.#socket.destroy());
    this.#socket.on("close", () =>
      this.#lose(new NoMeshError("the mesh has closed the connection: it has stopped or died")),
    );
    const silent = (): Error => {
      this.#socket.destroy();
      const pid = attempt(() => readFileSync(pidPath(data), "utf8").trim(), "unknown");
      const message = `the mesh in ${data} (process ${pid}) holds its control socket but does not answer`;
      return new ConsoleError("CONSOLE_SILENT", message);
    };
    const greeted = untilAborted(this.#greeted.promise, [this.gone]);
    const begun = new Promise((resolve) => this.#socket.once("data", resolve));
    await withDeadline(Promise.race([greeted, begun]), HELLO_MS, silent);
    await withDeadline(greeted, LOADING_MS, silent);
  }

  #onResponse(response: Response): void {
    if ("hello" in response) {
      const { protocol, version, size, pid } = response.hello;
      this.size = size;
      this.pid = pid;
      const message =
        `the mesh is version ${version} and uses a different control protocol ` +
        `(${protocol}, expected ${PROTOCOL})`;
      if (protocol === PROTOCOL) this.#greeted.resolve();
      else this.#greeted.reject(new ConsoleError("CONSOLE_PROTOCOL", message));
    } else if ("notice" in response) {
      this.#onNotice?.(response.notice);
    } else if ("alert" in response) {
      this.#onAlert?.(response.alert);
    } else if ("error" in response) {
      const error = new RemoteError(response.error.code, response.error.message);
      if (response.error.cause !== undefined) error.cause = reviveError(response.error.cause);
      if (response.id === null) this.#lose(error);
      else (this.#takeLater(response.id) ?? this.#pending.take(response.id))?.reject(error);
    } else if ("progress" in response) {
      this.#pending.get(response.id)?.onProgress?.(response.progress);
    } else if ("output" in response || "input" in response) {
      void this.#serveStreams(response.id, "output" in response ? response.output : undefined);
    } else {
      const { id, data, later: title } = response;
      const pending = this.#pending.get(id);
      (this.#takeLater(id) ?? pending)?.resolve(data);
      if (title === undefined || pending?.onLater === undefined) return;
      const final = new Deferred<unknown>();
      this.#later.set(id, final);
      pending.onLater({ title, data: final.promise });
    }
  }

  #takeLater(id: number): Deferred<unknown> | undefined {
    const final = this.#later.get(id);
    this.#later.delete(id);
    return final;
  }

  /** Writes a call's output, or else reads its input. If that fails, the call is cancelled with the error. */
  async #serveStreams(id: number, output: string | undefined): Promise<void> {
    const streams = this.#pending.get(id)?.streams;
    if (streams === undefined) return;
    try {
      if (output !== undefined) await streams.write(output);
      const input = output === undefined ? await streams.read() : undefined;
      this.#send({ reply: id, bytes: input && Buffer.from(input).toString("base64") });
    } catch (error) {
      this.#pending.take(id)?.reject(error);
      this.#send({ cancel: id });
    }
  }

  #lose(reason: Error): void {
    if (this.#gone.signal.aborted) return;
    this.#gone.abort(reason);
    this.#socket.destroy();
    this.#pending.rejectAll(reason);
  }

  #send(request: Request): void {
    if (!this.gone.aborted) this.#socket.write(`${JSON.stringify(request)}\n`);
    else if ("id" in request) this.#pending.take(request.id)?.reject(this.gone.reason);
  }
}

async function connectTo(path: string): Promise<Socket> {
  const socket = connect(socketAddress(path));
  await once(socket, "connect");
  return socket;
}

function unreachable(error: NodeJS.ErrnoException, data: string, path: string): Error {
  const advice = "start one with your app or `mesh-30k start`, or name its directory with --data";
  if (error.code === "ENOENT" || error.code === "ENOTDIR") {
    return new NoMeshError(
      `no mesh is running in ${data}: ${advice}. An app with control: false cannot be reached`,
    );
  }
  if (error.code === "ECONNREFUSED") {
    return new NoMeshError(`the mesh that ran in ${data} has died: ${advice}`);
  }
  return new ConsoleError("CONSOLE_SOCKET", `control socket ${path}: ${error.message}`);
}

/** Server side of one control socket connection. */

import type { Socket } from "node:net";
import type { ErrorDetails } from "../../api/actor/error-details.ts";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import { packageVersion } from "../../platform/version.ts";
import type { Command } from "../command/command.ts";
import { repeat, runOnMesh } from "../command/line.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import { agentCauseOf } from "../operator/error-visibility.ts";
import { type Caller, includes, ownerOf, RefusedError } from "../operator/role.ts";
import { codeOf, errorMessageOf } from "../terminal/exit.ts";
import { LineReader } from "../terminal/lines.ts";
import type { ControlOptions } from "./control.ts";
import {
  type AsRequest,
  type CallRequest,
  MAX_REQUEST_BYTES,
  PROTOCOL,
  type Response,
  readRequest,
} from "./protocol.ts";

/** Maximum concurrent requests per connection. */
const MAX_IN_FLIGHT = 64;
/** Maximum bytes buffered for a client that does not read. Beyond that it is disconnected. */
const MAX_UNREAD_BYTES = 64 * 1_048_576;
/** Time a client gets to read pending output before its socket is destroyed. */
const LAST_WORDS_MS = 500;

/** Serves one socket until it closes. */
export class ControlConnection {
  readonly #socket: Socket;
  readonly #commands: readonly Command[];
  readonly #mesh: Promise<Mesh>;
  readonly #authorizer: Authorizer | undefined;
  #caller: Caller;
  /** Cancel functions of running requests, by request id. */
  readonly #inFlight = new Map<number, () => void>();

  constructor(socket: Socket, { commands, mesh, authorizer, size }: ControlOptions) {
    this.#socket = socket;
    this.#commands = commands;
    this.#mesh = mesh;
    this.#authorizer = authorizer;
    this.#caller = ownerOf("socket", authorizer?.options.socketRole);
    const lines = new LineReader(
      MAX_REQUEST_BYTES,
      (line) => this.#onLine(line),
      () => this.#refuse(`a request is longer than ${MAX_REQUEST_BYTES} bytes`),
    );
    socket.on("data", (chunk) => lines.push(chunk));
    // A client that disconnects abruptly must not crash the mesh.
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      lines.close();
      this.#endAll();
    });
    this.#send({
      hello: { protocol: PROTOCOL, version: packageVersion(), pid: process.pid, size },
    });
  }

  /** Cancels all running requests and closes the socket. */
  close(): void {
    this.#endAll();
    this.#socket.end();
    // A client that never reads must not delay shutdown.
    setTimeout(() => this.#socket.destroy(), LAST_WORDS_MS).unref();
  }

  #onLine(line: string): void {
    const request = readRequest(line);
    if (typeof request === "string") this.#fail(null, "CONSOLE_REQUEST", request);
    else if ("cancel" in request) this.#end(request.cancel);
    else if ("as" in request) this.#become(request);
    else this.#take(request);
  }

  #become({ as: { face, role = this.#caller.role } }: AsRequest): void {
    if (includes(this.#caller.role, role)) {
      this.#caller = ownerOf(face, role);
      return;
    }
    const { who, role: has } = this.#caller;
    const sentence = `as: expected at most the role ${has}, which ${who} has here, got ${role}`;
    const error = new RefusedError("role", sentence);
    this.#authorizer?.refuse(error, { what: "as", who, role: has, face });
    this.#fail(null, error.code, error.message);
  }

  #take(request: CallRequest): void {
    const { id } = request;
    if (this.#inFlight.has(id)) {
      this.#fail(id, "CONSOLE_REQUEST", `a request with the id ${id} is already in progress`);
    } else if (this.#inFlight.size >= MAX_IN_FLIGHT) {
      this.#fail(
        id,
        "CONSOLE_BUSY",
        `${MAX_IN_FLIGHT} requests are in progress, which is the limit: retry later`,
      );
    } else if (request.everyMs === undefined) void this.#call(request);
    else this.#watch(request, request.everyMs);
  }

  async #call(request: CallRequest): Promise<void> {
    const { id } = request;
    const abort = new AbortController();
    this.#inFlight.set(id, () => abort.abort(new Error("cancelled")));
    try {
      // Drop progress for a slow reader instead of buffering it. None is sent after the result.
      const tell = (progress: string): void => {
        if (this.#inFlight.has(id) && !this.#socket.writableNeedDrain) this.#send({ id, progress });
      };
      const data = await this.#run(request, abort.signal, request.progress ? tell : undefined);
      this.#send({ id, data });
    } catch (error) {
      this.#fail(id, codeOf(error), errorMessageOf(error), agentCauseOf(error));
    } finally {
      this.#inFlight.delete(id);
    }
  }

  #watch(request: CallRequest, everyMs: number): void {
    const { id } = request;
    const abort = new AbortController();
    const stop = repeat(
      () => this.#run(request, abort.signal),
      everyMs,
      (data) => {
        // Drop updates for a slow reader instead of buffering them.
        if (!this.#socket.writableNeedDrain) this.#send({ id, data, more: true });
      },
      (error) => {
        this.#inFlight.delete(id);
        this.#fail(id, codeOf(error), errorMessageOf(error));
      },
    );
    this.#inFlight.set(id, () => {
      stop();
      abort.abort(new Error("cancelled"));
    });
  }

  async #run(
    { command, arguments: args, everyMs, order }: CallRequest,
    signal: AbortSignal,
    tell?: (progress: string) => void,
  ): Promise<unknown> {
    const mesh = await this.#mesh;
    const authorizer = this.#authorizer;
    const watch = authorizer && {
      authorizer,
      caller: this.#caller,
      isWatch: everyMs !== undefined,
    };
    return runOnMesh(this.#commands, mesh, command, args, signal, tell, watch, order);
  }

  #end(id: number): void {
    const end = this.#inFlight.get(id);
    this.#inFlight.delete(id);
    end?.();
  }

  #endAll(): void {
    for (const id of [...this.#inFlight.keys()]) this.#end(id);
  }

  #fail(id: number | null, code: string, message: string, cause?: ErrorDetails): void {
    this.#send({ id, error: { code, message, ...(cause && { cause }) } });
  }

  #refuse(why: string): void {
    this.#fail(null, "CONSOLE_REQUEST", why);
    this.#socket.end();
  }

  #send(response: Response): void {
    if (!this.#socket.writable) return;
    // JSON.stringify would omit `data: undefined`, so send null.
    const line = JSON.stringify(response, (_, value) => (value === undefined ? null : value));
    this.#socket.write(`${line}\n`);
    if (this.#socket.writableLength > MAX_UNREAD_BYTES) this.#socket.destroy();
  }
}

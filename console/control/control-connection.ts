/** Server side of one control socket connection. */

import type { Socket } from "node:net";
import type { ErrorDetails } from "../../base/api/actor/error-details.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { withinMs } from "../../base/platform/promises.ts";
import { untilAborted } from "../../base/platform/until-aborted.ts";
import { packageVersion } from "../../base/platform/version.ts";
import { repeat, runOnMesh, stopStartingMesh } from "../command/line.ts";
import type { CommandStreams, LaterResult } from "../command/mesh-connection.ts";
import { agentCauseOf } from "../operator/error-visibility.ts";
import { type Caller, includes, ownerOf, RefusedError } from "../operator/role.ts";
import { MemberFollower } from "../process/member-follower.ts";
import { followIncidents } from "../reports/incident-notices.ts";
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
/** The length of one chunk of a command's output. */
const OUTPUT_CHARACTERS = 1_048_576;
/** Time a client gets to read pending output before its socket is destroyed. */
const LAST_WORDS_MS = 500;
/** Time a starting mesh gets to become ready, before `stop` aborts the start and other commands say that they wait. */
const STARTING_MS = 3000;

/** Serves one socket until it closes. Returns a function that cancels all running requests and closes the socket. */
export function serveConnection(
  socket: Socket,
  options: Omit<ControlOptions, "data" | "env">,
): () => void {
  const { commands, mesh, authorizer, size, abortStart } = options;
  /** The running requests, by id. */
  const inFlight = new Map<number, AbortController>();
  /** By request: takes the client's reply to its output, or to its request for input. */
  const awaitedReplies = new Map<number, (bytes: string | undefined) => void>();
  let caller: Caller = ownerOf("socket", authorizer?.options.socketRole);
  let stopAlerts: Promise<() => void> | undefined;
  let stopNotices: Promise<() => void> | undefined;
  let follower: MemberFollower | undefined;
  const lines = new LineReader(MAX_REQUEST_BYTES, onLine, () => {
    fail(null, "CONSOLE_REQUEST", `a request is longer than ${MAX_REQUEST_BYTES} bytes`);
    socket.end();
  });
  socket.on("data", (chunk: Buffer) => lines.push(chunk));
  socket.on("close", () => {
    lines.close();
    endAll("the console that waited for it has hung up or was ended");
    for (const following of [stopAlerts, stopNotices]) void following?.then((stop) => stop());
  });
  send({
    hello: {
      protocol: PROTOCOL,
      version: packageVersion(),
      pid: process.pid,
      size,
    },
  });

  function onLine(line: string): void {
    const request = readRequest(line);
    if (typeof request === "string") fail(null, "CONSOLE_REQUEST", request);
    else if ("cancel" in request) end(request.cancel);
    else if ("as" in request) become(request);
    else if ("reply" in request) awaitedReplies.get(request.reply)?.(request.bytes);
    else if ("members" in request) sendMembers(request.members);
    else if ("alerts" in request)
      stopAlerts ??= follow((started) => started.on("alert", (alert) => send({ alert })));
    else if ("notices" in request)
      stopNotices ??= follow((started) => followIncidents(started, (notice) => send({ notice })));
    else take(request);
  }

  function sendMembers(id: number): void {
    mesh.then(
      ({ topology }) => {
        follower ??= new MemberFollower(topology.tree);
        send({ id, data: follower.next() });
      },
      (error) => fail(id, codeOf(error), errorMessageOf(error)),
    );
  }

  function follow(listen: (started: Mesh) => () => void): Promise<() => void> {
    return mesh.then(
      listen,
      // The client's calls report a start that has failed.
      () => () => {},
    );
  }

  function become({ as: { face, role = caller.role } }: AsRequest): void {
    if (includes(caller.role, role)) {
      caller = ownerOf(face, role);
      return;
    }
    const { who, role: has } = caller;
    const sentence = `as: expected at most the role ${has}, which ${who} has here, got ${role}`;
    const error = new RefusedError("role", sentence);
    authorizer?.refuse(error, { what: "as", who, role: has, face });
    fail(null, error.code, error.message);
  }

  function take(request: CallRequest): void {
    const { id } = request;
    const limit = `${MAX_IN_FLIGHT} requests are in progress, which is the limit: retry later`;
    if (inFlight.has(id))
      fail(id, "CONSOLE_REQUEST", `a request with the id ${id} is already in progress`);
    else if (inFlight.size >= MAX_IN_FLIGHT) fail(id, "CONSOLE_BUSY", limit);
    else {
      const abort = new AbortController();
      inFlight.set(id, abort);
      if (request.everyMs === undefined) void call(request, abort.signal);
      else watch(request, request.everyMs, abort.signal);
    }
  }

  async function call(request: CallRequest, signal: AbortSignal): Promise<void> {
    const { id } = request;
    // No progress is sent after the result.
    const tell = (progress: string): unknown => inFlight.has(id) && offer({ id, progress });
    const refuse = (error: unknown): void =>
      fail(id, codeOf(error), errorMessageOf(error), agentCauseOf(error));
    let title: string | undefined;
    const onLater = (later: LaterResult): void => {
      title = later.title;
      // The request is no longer in flight by then, so waiting results do not count against the limit.
      later.data.finally(() => answered).then((data) => send({ id, data }), refuse);
    };
    const answered = run(request, signal, request.progress ? tell : undefined, onLater)
      .then((data) => send({ id, data, ...defined({ later: title }) }))
      .catch(refuse);
    await answered;
    inFlight.delete(id);
  }

  function watch(request: CallRequest, everyMs: number, signal: AbortSignal): void {
    const { id } = request;
    const stop = repeat(
      () => run(request, signal),
      everyMs,
      (data) => offer({ id, data, more: true }),
      (error) => {
        inFlight.delete(id);
        fail(id, codeOf(error), errorMessageOf(error));
      },
    );
    signal.addEventListener("abort", stop);
  }

  async function run(
    { id, command, arguments: args, everyMs, order, streams: hasStreams, later }: CallRequest,
    signal: AbortSignal,
    tell?: (progress: string) => void,
    onLater?: (later: LaterResult) => void,
  ): Promise<unknown> {
    let started = await withinMs(mesh, STARTING_MS);
    const watcher = authorizer && { authorizer, caller, isWatch: everyMs !== undefined };
    if (started === undefined) {
      signal.throwIfAborted();
      if (command === "stop" && !args.dryRun && abortStart !== undefined)
        return stopStartingMesh(commands, args, watcher, abortStart);
      tell?.("waiting for the mesh, which is still starting; see its log");
      started = await mesh;
    }
    const streams = hasStreams ? streamsOf(id, signal) : undefined;
    return runOnMesh(
      commands,
      started,
      command,
      args,
      signal,
      tell,
      watcher,
      order,
      streams,
      later ? onLater : undefined,
    );
  }

  /** Each chunk waits for the client's reply, so neither side buffers more than one. */
  function streamsOf(id: number, signal: AbortSignal): CommandStreams {
    const exchange = (response: Response): Promise<string | undefined> => {
      const reply = new Promise<string | undefined>((resolve) => awaitedReplies.set(id, resolve));
      if (!signal.aborted) send(response);
      return untilAborted(reply, [signal]).finally(() => awaitedReplies.delete(id));
    };
    return {
      async write(text) {
        for (let at = 0; at < text.length;) {
          // A surrogate pair must stay in one chunk.
          const end = at + OUTPUT_CHARACTERS;
          const to = (text.codePointAt(end - 1) ?? 0) > 0xffff ? end + 1 : end;
          await exchange({ id, output: text.slice(at, to) });
          at = to;
        }
      },
      async read() {
        const bytes = await exchange({ id, input: true });
        return bytes === undefined ? undefined : Buffer.from(bytes, "base64");
      },
    };
  }

  /** The log and the audit log show the `reason`. */
  function end(id: number, reason = "cancelled"): void {
    inFlight.get(id)?.abort(new Error(reason));
    inFlight.delete(id);
  }

  function endAll(reason: string): void {
    for (const id of [...inFlight.keys()]) end(id, reason);
  }

  function fail(id: number | null, code: string, message: string, cause?: ErrorDetails): void {
    send({ id, error: { code, message, ...(cause && { cause }) } });
  }

  /** Drops the response for a slow reader instead of buffering it. */
  function offer(response: Response): void {
    if (!socket.writableNeedDrain) send(response);
  }

  function send(response: Response): void {
    if (!socket.writable) return;
    // JSON.stringify would omit `data: undefined`, so send null.
    const line = JSON.stringify(response, (_, value) => (value === undefined ? null : value));
    socket.write(`${line}\n`);
    if (socket.writableLength > MAX_UNREAD_BYTES) socket.destroy();
  }

  return () => {
    endAll("cancelled, because the mesh is stopping");
    socket.end();
    // A client that never reads must not delay shutdown.
    setTimeout(() => socket.destroy(), LAST_WORDS_MS).unref();
  };
}

/**
 * The five requests that the mesh makes of Docker's Engine API. Their paths name the engine's own version, because some socket
 * proxies admit no others. No version is served by both old and new engines, and the fields that are read are the same in all.
 *
 * They use `node:http`. The first is made during the start, so V8 would optimize undici's parser before `preferLittleMemory`
 * can prevent that. It takes 30 MiB, and the process cannot exit until it is done.
 */
import { Agent, type IncomingMessage, request } from "node:http";
import { createInterface } from "node:readline";
import { text as textOf } from "node:stream/consumers";
import { stripVTControlCharacters } from "node:util";
import { isRecord, parseJson } from "../../../base/coordination/primitives/values.ts";
import { connectionProblem } from "../../../base/platform/http/http-retry.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { signalNumber } from "./signals.ts";
import type { RestartEnd } from "./supervised-service.ts";

/** Leaves out the three events that each run of a health check causes. */
const EVENT_FILTER = {
  type: ["container"],
  event: [
    "start",
    "kill",
    "stop",
    "die",
    "oom",
    "pause",
    "unpause",
    "rename",
    "destroy",
    "health_status",
  ],
};
/** Characters that are kept of a check's output, and of an error, whose end must fit into an agent's last error. */
const [MAX_OUTPUT, MAX_ERROR] = [200, 140];
const [FORBIDDEN, NOT_FOUND] = [403, 404];
const PING = "/_ping";
/** The restart policies of a container that is meant to run all the time. */
const PERMANENT_POLICIES = ["always", "unless-stopped"];
/** A shell's exit codes for a program that is not executable or is missing. */
const NOT_RUN_CODES = [126, 127];
/** What a container prints that has run out of processes, memory or files. A restart may fix that, whatever the exit code. */
const EXHAUSTED =
  /resource temporarily unavailable|cannot allocate memory|too many open files|(can't|cannot) fork/i;
/** What a shell prints for a missing program. After `|| exit 1`, only this shows it. */
const SHELL_NOT_FOUND = /^(\S*\/)?(ba)?sh: .*: (command )?not found$/m;
/**
 * What crun, runc and Podman print for a program that is missing or not executable. Podman records the exit code 1 for
 * it, and Docker −1, as for any check that could not start.
 */
const RUNTIME_NOT_FOUND =
  /executable file (`.*` )?not found|\bexec:? (\\?".*"|\/\S+): (stat .*: )?(no such file or directory|permission denied|is a directory)|open executable: (Permission denied|Operation not permitted)|OCI runtime attempted to invoke a command|OCI (runtime )?permission denied/;
/** The heading and the rows of the progress meter that `curl` prints without `-s`. */
const CURL_METER = /^ *% Total .*\n *Dload .*$|\r[ \d.:kMGTdh-]{70,80}/gm;
const FIXES: Readonly<Record<string, string>> = {
  ENOENT: "there is no such socket; start Docker, or set socket or DOCKER_HOST to its path",
  EACCES:
    "this user may not use the socket; add it to the group docker, which is as powerful as root",
  ECONNREFUSED: "connection refused; start Docker",
};

/** A container in the engine's list. */
export interface ListedContainer {
  readonly id: string;
  readonly name: string;
  /** `created`, `running`, `paused`, `restarting`, `removing`, `exited` or `dead`. */
  readonly state: string;
  /** Undefined unless it runs and has a check. Podman's list never has it. */
  readonly health: string | undefined;
  /** 0 unless it has ended. */
  readonly exitCode: number;
  /** It has been running for less than a minute. */
  readonly isYoung: boolean;
  /** A job of `docker compose run`, which has inherited its service's check. */
  readonly isOneOff: boolean;
}

/** All that is kept of an inspection, which also has the container's environment. Without one, a row of the list stands in. */
export interface ContainerDetails extends Pick<ListedContainer, "state" | "health" | "exitCode"> {
  readonly isOutOfMemory?: boolean;
  /** Why it could not start; otherwise empty. */
  readonly error?: string;
  /** The restarts by its restart policy since it was last started by request. */
  readonly restartCount?: number;
  /** The consecutive failures of its check, and the output of the last. */
  readonly failingStreak?: number;
  readonly checkOutput?: string;
  /** The last check could not be run, because its program is missing or not executable. */
  readonly isCheckBroken?: boolean;
  /** Its restart policy is `always` or `unless-stopped`. */
  readonly isPermanent?: boolean;
  /** How long the engine lets it stop, ms; Infinity without a limit, and absent for the engine's default. */
  readonly stopTimeoutMs?: number;
  /** The number of the signal that asks it to stop; undefined for the default, SIGTERM. */
  readonly stopSignal?: number | undefined;
}

/** Something that has happened to a container. */
export interface ContainerEvent {
  readonly id: string;
  readonly action: string;
  /** NaN except for `kill` and `die`, respectively. */
  readonly signal: number;
  readonly exitCode: number;
}

/** A client of one engine. Unless a method says otherwise, it rejects with an error whose message is for operators. */
export class DockerEngine {
  readonly #socket: string;
  readonly #later: Scheduler;
  readonly #agent = new Agent({ keepAlive: true });
  /** Such as `/v1.45`; empty if the engine has named no version. */
  #versionPath = "";
  #isClosed = false;

  constructor(socket: string, later: Scheduler) {
    this.#socket = socket;
    this.#later = later;
  }

  /** Asks for the engine's version, which later requests then name. They name none if a proxy refuses this one. */
  async negotiate(timeoutMs: number): Promise<void> {
    const version = await this.#request("GET", PING, timeoutMs, (body) =>
      String(body.resume().headers["api-version"]),
    ).catch((error) => {
      if (error.status === undefined) throw error;
      return "";
    });
    this.#versionPath = /^\d+\.\d+$/.test(version) ? `/v${version}` : "";
  }

  /** All containers, also those that do not run. */
  async list(timeoutMs: number): Promise<ListedContainer[]> {
    const listed = await this.#ask("GET", "/containers/json?all=1", timeoutMs);
    if (!Array.isArray(listed)) throw new Error("its answer is no list of containers");
    return listed.flatMap(
      ({ Id: id, Names: names, State: state, Status: status, Labels: labels }) => {
        // A link adds a name such as /web/db. A container that is being removed may have none.
        const name = (names as string[] | null)
          ?.find((each) => each.lastIndexOf("/") === 0)
          ?.slice(1);
        const health = /\((?:health: )?(starting|healthy|unhealthy)\)$/.exec(status)?.[1];
        const exitCode = Number(/\((\d+)\)/.exec(status)?.[1] ?? 0);
        const isYoung = /^Up .*second/.test(status);
        const isOneOff = /^true$/i.test(labels?.["com.docker.compose.oneoff"]);
        return name ? { id, name, state, health, exitCode, isYoung, isOneOff } : [];
      },
    );
  }

  /** Undefined if the container no longer exists. */
  async inspect(id: string, timeoutMs: number): Promise<ContainerDetails | undefined> {
    const found = await this.#ask("GET", `/containers/${id}/json`, timeoutMs).catch((error) => {
      if (error.status !== NOT_FOUND) throw error;
      return null;
    });
    if (found === null) return undefined;
    const {
      State: state,
      RestartCount: restartCount = 0,
      Config: config,
      HostConfig: host,
    } = Object(found);
    if (!isRecord(state)) throw new Error("its answer has no state of a container");
    const { Status: health, FailingStreak: failingStreak, Log: log } = Object(state.Health);
    const { ExitCode: checkCode, Output: output = "" } = Object(log?.at(-1));
    const stopS = config?.StopTimeout;
    return {
      state: String(state.Status),
      // Podman sends an empty status for a container without a check.
      health: health || undefined,
      exitCode: Number(state.ExitCode),
      isOutOfMemory: state.OOMKilled === true,
      error: endOfText(state.Error, MAX_ERROR),
      restartCount,
      failingStreak,
      checkOutput: endOfText(String(output).replace(CURL_METER, " "), MAX_OUTPUT),
      isCheckBroken:
        (NOT_RUN_CODES.includes(checkCode) && !EXHAUSTED.test(output)) ||
        SHELL_NOT_FOUND.test(output) ||
        RUNTIME_NOT_FOUND.test(output),
      stopSignal: signalNumber(config?.StopSignal),
      isPermanent: PERMANENT_POLICIES.includes(host?.RestartPolicy?.Name),
      ...(typeof stopS === "number" && {
        stopTimeoutMs: stopS < 0 ? Number.POSITIVE_INFINITY : stopS * 1000,
      }),
    };
  }

  /** Restarts a container, or starts one that does not run. Success counts as exit code 0. Never rejects. */
  restart(id: string, timeoutMs: number): Promise<RestartEnd> {
    return this.#ask("POST", `/containers/${id}/restart`, timeoutMs).then(
      () => ({ exitCode: 0, output: "" }),
      ({ message, status }) => ({ error: message, output: "", isRefused: status !== undefined }),
    );
  }

  /** Resolves once the engine sends events. `onEnd` is called when their stream has ended, for any reason. */
  follow(
    onEvent: (event: ContainerEvent) => void,
    onEnd: () => void,
    timeoutMs: number,
  ): Promise<void> {
    const path = `/events?filters=${encodeURIComponent(JSON.stringify(EVENT_FILTER))}`;
    return this.#request("GET", path, timeoutMs, (body) => {
      body.on("close", onEnd);
      createInterface({ input: body })
        // The stream closes after an error, and the next poll reports what is wrong.
        .on("error", () => {})
        .on("line", (line) => {
          const { Action: action, Actor: actor } = Object(parseJson(line));
          const { signal, exitCode } = Object(actor?.Attributes);
          if (actor)
            onEvent({ id: actor.ID, action, signal: Number(signal), exitCode: Number(exitCode) });
        });
    });
  }

  /** Fails the requests under way, and all later ones. */
  close(): void {
    this.#isClosed = true;
    this.#agent.destroy();
  }

  /** Not `json(body)`, whose errors quote the text. */
  #ask(method: string, path: string, timeoutMs: number): Promise<unknown> {
    return this.#request(method, path, timeoutMs, async (body) => parseJson(await textOf(body)));
  }

  #send(method: string, path: string, signal: AbortSignal): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) throw new Error("the mesh has stopped");
      request({ socketPath: this.#socket, agent: this.#agent, method, path, signal }, resolve)
        .on("error", reject)
        .end();
    });
  }

  #refusal(method: string, path: string, said: string): string {
    const request = `${method} ${path.split("?")[0].replace(/[0-9a-f]{64}/, "ID")}`;
    const ping = this.#versionPath === "" ? `, or GET ${PING} for paths with a version` : "";
    return `it answered ${FORBIDDEN} to ${request}; allow that in the socket's proxy${ping}${said && ` (${said})`}`;
  }

  async #request<T>(
    method: string,
    path: string,
    timeoutMs: number,
    read: (body: IncomingMessage) => T,
  ): Promise<Awaited<T>> {
    const late = new AbortController();
    const cancel = this.#later(timeoutMs, () =>
      late.abort(new Error(`no answer within ${timeoutMs / 1000} s`)),
    );
    let status: number | undefined;
    try {
      const sent = path === PING ? path : this.#versionPath + path;
      const body = await this.#send(method, sent, late.signal);
      const statusCode = body.statusCode as number;
      if (statusCode < 300) return await read(body);
      status = statusCode;
      const said = endOfText(Object(parseJson(await textOf(body))).message, MAX_ERROR);
      const why =
        status === FORBIDDEN ? this.#refusal(method, sent, said) : `it answered ${status} ${said}`;
      throw new Error(why.trim().toWellFormed());
    } catch (thrown) {
      const error = late.signal.reason ?? thrown;
      throw Object.assign(new Error(FIXES[Object(error).code] ?? connectionProblem(error)), {
        status,
      });
    } finally {
      cancel();
    }
  }
}

/** The end of a text, where programs and Docker put the cause, as one line without colours. */
function endOfText(text: unknown, maxLength: number): string {
  const line = stripVTControlCharacters(String(text ?? ""))
    .replace(/\s+/g, " ")
    .trim();
  return (line.length > maxLength ? `…${line.slice(1 - maxLength)}` : line).toWellFormed();
}

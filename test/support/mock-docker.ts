/** A Docker engine on a Unix socket of its own. It follows the Engine API and its source; the proof `small-fleet` has the real one. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";

/** In each container's environment, where the mesh must never show it. */
export const CONTAINER_SECRET = "hunter2-of-the-container";
const API_VERSION = "1.45";
const [SIGKILL, SIGTERM] = [9, 15];

type Health = "starting" | "healthy" | "unhealthy";

interface Ending {
  readonly isRestarted?: boolean;
  readonly isOutOfMemory?: boolean;
}

/** One container. Its methods are what its owner, its process or the engine can do. */
export class MockContainer {
  readonly id: string = randomBytes(32).toString("hex");
  name: string;
  state = "created";
  /** Undefined without a check. */
  health: Health | undefined;
  failingStreak = 0;
  checkOutput = "";
  /** Of a failed check; -1 if the engine could not run it, or has timed it out. */
  checkCode = 1;
  restartPolicy = "no";
  /** `stop_grace_period`, in seconds. */
  stopTimeout: number | undefined;
  /** `stop_signal`, which only its inspection shows. */
  stopSignal: string | undefined;
  /** A job of `docker compose run`. */
  isOneOff = false;
  exitCode = 0;
  /** The code with which its process answers SIGTERM. */
  stopCode = 143;
  /** Makes its starts fail. */
  startError = "";
  error = "";
  isOutOfMemory = false;
  restartCount = 0;
  /** The time that its status names. */
  age = "2 hours";
  readonly #emit: (container: MockContainer, action: string, attributes?: object) => void;

  constructor(
    name: string,
    hasCheck: boolean,
    emit: (container: MockContainer, action: string, attributes?: object) => void,
  ) {
    this.name = name;
    this.health = hasCheck ? "starting" : undefined;
    this.#emit = emit;
  }

  /** `docker start`. */
  start(): this {
    this.restartCount = 0;
    return this.startByPolicy();
  }

  startByPolicy(): this {
    this.error = this.startError;
    if (this.error !== "") return Object.assign(this, { exitCode: this.exitCode || 128 });
    Object.assign(this, { state: "running", exitCode: 0, isOutOfMemory: false, failingStreak: 0 });
    this.health &&= "starting";
    this.age = "Less than a second";
    this.#emit(this, "start");
    return this;
  }

  /** Its check passes, or has failed three times with this output. */
  check(failure?: string): this {
    this.health = failure === undefined ? "healthy" : "unhealthy";
    this.failingStreak = failure === undefined ? 0 : 3;
    this.checkOutput = failure ?? "";
    this.#emit(this, `health_status: ${this.health}`);
    return this;
  }

  /** Its process ends. With `isRestarted`, {@link startByPolicy} has to follow. */
  exit(exitCode: number, { isRestarted = false, isOutOfMemory = false }: Ending = {}): this {
    if (isOutOfMemory) this.#emit(this, "oom");
    Object.assign(this, { exitCode, isOutOfMemory, state: isRestarted ? "restarting" : "exited" });
    if (isRestarted) this.restartCount++;
    this.health &&= "unhealthy";
    this.#emit(this, "die", { exitCode: `${exitCode}` });
    return this;
  }

  /** `docker kill --signal`. Only SIGKILL ends its process. */
  kill(signal: number = SIGKILL): this {
    this.#emit(this, "kill", { signal: `${signal}` });
    return signal === SIGKILL ? this.exit(137) : this;
  }

  /** `docker stop`. */
  stop(): this {
    if (this.state === "exited" || this.state === "created") return this;
    if (this.state === "restarting") this.state = "exited";
    else this.kill(SIGTERM).exit(this.stopCode);
    this.#emit(this, "stop");
    return this;
  }

  /** The engine ends the checks of a paused container, and marks it as unhealthy until the next. */
  pause(): this {
    this.state = "paused";
    this.health &&= "unhealthy";
    this.#emit(this, "pause");
    return this;
  }

  unpause(): this {
    this.state = "running";
    this.#emit(this, "unpause");
    return this;
  }

  /** Its row in `GET /containers/json`. Podman's has no health. */
  summary(isPodman = false): object {
    const { id, name, state, health, age, exitCode } = this;
    const check =
      health === undefined || isPodman
        ? ""
        : ` (${health === "starting" ? "health: " : ""}${health})`;
    const statuses: Record<string, string> = {
      created: "Created",
      running: `Up ${age}${check}`,
      paused: `Up ${age} (Paused)`,
      restarting: `Restarting (${exitCode}) ${age} ago`,
      exited: `Exited (${exitCode}) ${age} ago`,
    };
    const network = {
      NetworkID: id,
      EndpointID: id,
      Gateway: "172.18.0.1",
      IPAddress: "172.18.0.2",
      IPPrefixLen: 16,
    };
    return {
      Id: id,
      Names: [`/${name}`],
      Image: name,
      ImageID: `sha256:${id}`,
      Command: "/entrypoint.sh",
      Created: 1_800_000_000,
      Ports: [{ IP: "0.0.0.0", PrivatePort: 80, PublicPort: 8080, Type: "tcp" }],
      Labels: this.labels(),
      State: state,
      Status: statuses[state],
      HostConfig: { NetworkMode: "lab_default" },
      NetworkSettings: { Networks: { lab_default: network } },
      Mounts: [
        {
          Type: "bind",
          Source: `/srv/${name}`,
          Destination: "/data",
          Mode: "rw",
          RW: true,
          Propagation: "rprivate",
        },
      ],
    };
  }

  /** Those that Compose sets, which make up much of a list. */
  labels(): Record<string, string> {
    const labels = {
      "config-hash": this.id,
      "container-number": "1",
      depends_on: "",
      image: `sha256:${this.id}`,
      oneoff: this.isOneOff ? "True" : "False",
      project: "lab",
      "project.config_files": "/srv/lab/compose.yaml",
      "project.working_dir": "/srv/lab",
      service: this.name,
      version: "2.26.1",
    };
    return Object.fromEntries(
      Object.entries(labels).map(([key, value]) => [`com.docker.compose.${key}`, value]),
    );
  }

  /** `GET /containers/ID/json`. */
  inspection(): object {
    const { state, health, failingStreak, checkOutput } = this;
    const log = [{ ExitCode: failingStreak > 0 ? this.checkCode : 0, Output: checkOutput }];
    return {
      Id: this.id,
      Name: `/${this.name}`,
      RestartCount: this.restartCount,
      State: {
        Status: state,
        Running: state !== "created" && state !== "exited",
        Paused: state === "paused",
        Restarting: state === "restarting",
        OOMKilled: this.isOutOfMemory,
        ExitCode: this.exitCode,
        Error: this.error,
        ...(health && { Health: { Status: health, FailingStreak: failingStreak, Log: log } }),
      },
      Config: {
        Env: [`PASSWORD=${CONTAINER_SECRET}`],
        Labels: this.labels(),
        StopSignal: this.stopSignal,
        StopTimeout: this.stopTimeout,
      },
      HostConfig: { RestartPolicy: { Name: this.restartPolicy } },
    };
  }
}

/** The engine. It keeps its containers while it is stopped. */
export class MockDocker {
  readonly socket: string;
  readonly containers: Set<MockContainer> = new Set();
  /** Each request as `GET /path`, without a version, and with a container's name in place of its id. */
  readonly requests: string[] = [];
  /** It accepts requests, and answers none. */
  isHung = false;
  isPodman = false;
  /** A proxy in front of it answers 403 to other requests, given as `GET /v1.45/path`. */
  allowed: RegExp = /(?:)/;
  /** Awaited between a restart's signal to stop and the container's end. */
  stopping: (() => Promise<void>) | undefined;
  /** The open streams, and the actions that each has asked for. */
  readonly #followers = new Map<ServerResponse, readonly string[] | undefined>();
  readonly #server = createServer({ keepAliveTimeout: 0 }, (request, response) =>
    this.#serve(request, response),
  );

  constructor(socket: string) {
    this.socket = socket;
  }

  async start(): Promise<this> {
    await once(this.#server.listen(this.socket), "listening");
    return this;
  }

  /** Closes its connections, and removes its socket. */
  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  /** `docker create`. */
  create(name: string, { hasCheck = false }: { hasCheck?: boolean } = {}): MockContainer {
    const container = new MockContainer(name, hasCheck, this.#emit);
    this.containers.add(container);
    this.#emit(container, "create");
    return container;
  }

  /** `docker rm --force`. */
  remove(container: MockContainer): void {
    if (container.state === "running") container.kill();
    this.containers.delete(container);
    this.#emit(container, "destroy");
  }

  /** What `compose up` does after a change. `between` is awaited after each step. */
  async replace(old: MockContainer, between: () => unknown = () => {}): Promise<MockContainer> {
    const next = this.create(`${old.id.slice(0, 12)}_${old.name}`, {
      hasCheck: old.health !== undefined,
    });
    const rename = (): void => this.#emit(Object.assign(next, { name: old.name }), "rename");
    for (const step of [() => old.stop(), () => this.remove(old), rename]) {
      step();
      await between();
    }
    return next.start();
  }

  readonly #emit = (container: MockContainer, action: string, more: object = {}): void => {
    const { id, name } = container;
    const actor = { ID: id, Attributes: { ...container.labels(), image: name, name, ...more } };
    const line = `${JSON.stringify({ Type: "container", Action: action, Actor: actor, scope: "local" })}\n`;
    for (const [stream, wanted] of this.#followers)
      if (wanted?.includes(action.split(":")[0]) ?? true) stream.write(line);
  };

  #serve({ method, url = "" }: IncomingMessage, response: ServerResponse): void {
    const { pathname: sent, searchParams } = new URL(url, "http://localhost");
    if (!this.allowed.test(`${method} ${sent}`))
      return void response.writeHead(403).end("Forbidden\n");
    const pathname = sent.replace(`/v${API_VERSION}/`, "/");
    const [, id, verb] = /^\/containers\/(\w+)\/(\w+)$/.exec(pathname) ?? [];
    const container = [...this.containers].find((each) => each.id === id);
    const answer = (status: number, body?: unknown): void =>
      void response
        .writeHead(status, { "content-type": "application/json" })
        .end(JSON.stringify(body));
    this.requests.push(`${method} ${container ? pathname.replace(id, container.name) : pathname}`);
    if (this.isHung) return;
    if (pathname === "/_ping") response.writeHead(200, { "api-version": API_VERSION }).end("OK");
    else if (pathname === "/events") {
      this.#followers.set(response, JSON.parse(searchParams.get("filters") ?? "{}").event);
      response.on("close", () => this.#followers.delete(response)).flushHeaders();
    } else if (pathname === "/containers/json") {
      const listed = [...this.containers].filter(
        ({ state }) => searchParams.has("all") || !/created|exited/.test(state),
      );
      answer(
        200,
        listed.map((each) => each.summary(this.isPodman)),
      );
    } else if (container === undefined)
      answer(404, { message: id ? `No such container: ${id}` : "page not found" });
    else if (method === "GET" && verb === "json") answer(200, container.inspection());
    else if (method !== "POST" || verb !== "restart") answer(404, { message: "page not found" });
    else void this.#restart(container, answer);
  }

  async #restart(
    container: MockContainer,
    answer: (status: number, body?: unknown) => void,
  ): Promise<void> {
    if (this.stopping !== undefined) {
      container.kill(SIGTERM);
      await this.stopping();
    }
    if (container.stop().start().error === "") answer(204);
    else answer(500, { message: `Cannot restart container ${container.id}: ${container.error}` });
  }
}

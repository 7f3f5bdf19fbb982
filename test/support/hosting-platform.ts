// Imitates a hosting platform: it runs the starter with a database's URL, and a new disk and home for each instance.
import assert from "node:assert/strict";
import { execFileSync, fork } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePort } from "./nats-server.ts";
import { OWNER_PASSWORD, type PostgresServer } from "./postgres-server.ts";
import { until } from "./waiting.ts";

const PACKAGE = new URL("../../", import.meta.url);
export const PATIENCE_MS = 90_000;

export class HostingPlatform {
  /** The instances that get requests, oldest first. */
  serving = [];
  readonly #root = mkdtempSync(join(tmpdir(), "mesh-hosting-"));
  readonly #app = join(this.#root, "app");
  readonly #url: URL;
  readonly #started = [];

  /** Copies the starter, and adds kinds, a remote kind and an operator's access to it. */
  constructor(postgres: PostgresServer, database = "postgres") {
    this.#url = new URL(postgres.url(database));
    this.#url.password = encodeURIComponent(OWNER_PASSWORD);
    cpSync(new URL("examples/starter", PACKAGE), this.#app, { recursive: true });
    writeFileSync(join(this.#app, "package.json"), '{ "type": "module" }');
    mkdirSync(join(this.#root, "node_modules"));
    symlinkSync(fileURLToPath(PACKAGE), join(this.#root, "node_modules", "mesh-30k"));
    this.#edit("kinds.js", /$/, `export * from "${PACKAGE}test/agents/hosted-kinds.mjs";`);
    this.#edit(
      "server.js",
      /(createMesh\(\{.*?)\n\}\);/s,
      "$1 remoteKinds: { sensor: {} }, ...JSON.parse(process.argv[2]) });",
    );
    this.#edit(
      "server.js",
      /$/,
      `await (await import("${PACKAGE}test/support/hosted-operator.mjs")).serveOperator(mesh);`,
    );
  }

  #edit(file: string, pattern: RegExp, replacement: string): void {
    const text = readFileSync(join(this.#app, file), "utf8");
    assert.match(text, pattern);
    writeFileSync(join(this.#app, file), text.replace(pattern, replacement));
  }

  /** Starts an instance with these further options of `createMesh`. Rejects with its output if it exits instead. */
  async start(options = {}, variables = {}, home = mkdtempSync(join(this.#root, "instance-"))) {
    const port = await freePort();
    const child = fork(join(this.#app, "server.js"), [JSON.stringify(options)], {
      cwd: home,
      env: { HOME: home, PORT: String(port), DATABASE_URL: this.#url.href, ...variables },
      execArgv: [],
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    const instance = new HostedInstance(child, `http://127.0.0.1:${port}`);
    instance.home = home;
    this.#started.push(instance);
    await instance.ready();
    this.serving.push(instance);
    return instance;
  }

  /** Copies an instance's disk as of one moment, as a snapshot of its machine does. Returns the copy's home. */
  snapshot(instance): string {
    const home = mkdtempSync(join(this.#root, "snapshot-"));
    instance.whilePaused(() => execFileSync("cp", ["-a", `${instance.home}/.`, home]));
    return home;
  }

  /** The end of the last instances' logs. */
  get logs(): string {
    return this.#started
      .slice(-3)
      .map(({ output }) => output)
      .join("\n---\n");
  }

  /** Ends an instance. SIGTERM comes after its requests have ended, and must make it exit with 0. */
  async stop(instance, signal = "SIGTERM"): Promise<void> {
    this.serving = this.serving.filter((each) => each !== instance);
    if (signal === "SIGTERM") await Promise.allSettled(instance.requests);
    const code = await instance.end(signal);
    if (signal === "SIGTERM") assert.equal(code, 0, `a stop failed: ${instance.output}`);
  }

  async stopAll(signal = "SIGTERM"): Promise<void> {
    const instances = this.serving.splice(0);
    if (signal === "SIGTERM")
      await Promise.allSettled(instances.flatMap(({ requests }) => [...requests]));
    await Promise.all(instances.map((instance) => this.stop(instance, signal)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#started.map((instance) => instance.end("SIGKILL")));
    rmSync(this.#root, { recursive: true, force: true, maxRetries: 5 });
  }
}

class HostedInstance {
  /** The end of its log. */
  output = "";
  /** What `hosted-operator.mjs` reports at the start. */
  facts;
  /** Its disk. */
  home: string;
  readonly requests = new Set();
  readonly #child;
  readonly #origin: string;
  readonly #closed;
  readonly #replies = new Map();
  #lastId = 0;

  constructor(child, origin: string) {
    this.#child = child;
    this.#origin = origin;
    this.#closed = once(child, "close");
    child.stderr.on("data", (text) => {
      this.output = `${this.output}${text}`.slice(-4_000);
    });
    child.on("message", (reply) => this.#replies.get(reply.id)?.(reply));
  }

  async ready(): Promise<void> {
    [this.facts] = await this.#whileRunning(once(this.#child, "message"));
    await until("/readyz", async () => (await fetch(`${this.#origin}/readyz`)).ok, PATIENCE_MS);
  }

  /** Calls an agent as a visitor does. */
  post(path: string, args, idempotencyKey?: string) {
    const headers = {
      "content-type": "application/json",
      ...(idempotencyKey && { "idempotency-key": idempotencyKey }),
    };
    const sent = fetch(`${this.#origin}/mesh/${path}`, {
      method: "POST",
      headers,
      body: JSON.stringify(args),
    });
    return this.#whileRunning(
      sent.then(async (response) =>
        response.ok ? response.json() : assert.fail(await response.text()),
      ),
    );
  }

  /** Makes one of the requests of `hosted-operator.mjs`. */
  ask(name: string, ...args) {
    const id = ++this.#lastId;
    const reply = new Promise((resolve, reject) => {
      this.#replies.set(id, ({ value, error }) =>
        error ? reject(new Error(error)) : resolve(value),
      );
      this.#child.send({ id, name, args }, (error) => error && reject(error));
    });
    return this.#whileRunning(reply).finally(() => this.#replies.delete(id));
  }

  #whileRunning(promise) {
    const ended = this.#closed.then(() =>
      Promise.reject(new Error(`the instance has ended: ${this.output}`)),
    );
    const request = Promise.race([promise, ended]).finally(() => this.requests.delete(request));
    this.requests.add(request);
    return request;
  }

  whilePaused(act: () => void): void {
    this.#child.kill("SIGSTOP");
    try {
      act();
    } finally {
      this.#child.kill("SIGCONT");
    }
  }

  /** Resolves with its exit code. */
  get exited(): Promise<number | null> {
    return this.#closed.then(([code]) => code);
  }

  end(signal: string): Promise<number | null> {
    this.#child.kill(signal);
    return this.exited;
  }
}

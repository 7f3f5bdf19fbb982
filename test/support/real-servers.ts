// Stock nginx and Express on loopback, each in a process of its own, which a test can kill, pause and start again.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { onTestFinished } from "vitest";
import { until } from "./waiting.ts";

export const NGINX = existsSync("/usr/sbin/nginx") ? "/usr/sbin/nginx" : "nginx";
const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** A server's process. It is killed when the test ends. */
export class ServerProcess {
  readonly url: string;
  readonly #port: number;
  readonly #command: readonly string[];
  #child: ChildProcess | undefined;

  constructor(port: number, command: readonly string[]) {
    this.url = `http://127.0.0.1:${port}`;
    this.#port = port;
    this.#command = command;
    onTestFinished(() => this.kill());
  }

  /** Resolves when it accepts connections. */
  async start(): Promise<this> {
    const [program, ...args] = this.#command;
    this.#child = spawn(program, args, { cwd: ROOT, stdio: ["ignore", "ignore", "inherit"] });
    await until(`${program} listens`, () => accepts(this.#port), 50_000);
    return this;
  }

  signal(name: "SIGSTOP" | "SIGCONT"): void {
    this.#child?.kill(name);
  }

  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child?.kill("SIGKILL")) await once(child, "close");
  }
}

async function accepts(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  const isOpen = await once(socket, "connect").then(Boolean, () => false);
  socket.destroy();
  return isOpen;
}

/** Express, which has only `POST /echo`. So its probes get a 404. */
export function express(port: number): ServerProcess {
  const source = `const express = require("express");
    express().use(express.json())
      .post("/echo", (request, response) => response.json(request.body))
      .listen(${port}, "127.0.0.1");`;
  return new ServerProcess(port, [process.execPath, "--input-type=commonjs", "-e", source]);
}

/** Python's single-threaded server. It listens after `bootS` seconds, and works on a POST for `workS` seconds. */
export function python(port: number, bootS: number, workS: number): ServerProcess {
  const source = `
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.send_response(204)
        self.end_headers()
    def do_POST(self):
        time.sleep(${workS})
        self.do_GET()
    def log_message(self, *_):
        pass
class Server(HTTPServer):
    request_queue_size = 64
    def handle_error(self, *_):
        pass
time.sleep(${bootS})
Server(("127.0.0.1", ${port}), Handler).serve_forever()`;
  return new ServerProcess(port, ["python3", "-c", source]);
}

/** nginx, which answers `/static/` itself, and passes `/app/` on to `upstream`. */
export function nginx(port: number, upstream: string, directory: string): ServerProcess {
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${join(directory, name)};`,
  );
  const config = `daemon off; master_process off; pid ${join(directory, "nginx.pid")};
    events {}
    http {
      access_log off; ${paths.join(" ")}
      server {
        listen 127.0.0.1:${port};
        location /static/ { return 200 "pong"; }
        location /app/ { proxy_pass ${upstream}/; }
      }
    }`;
  const file = join(directory, "nginx.conf");
  writeFileSync(file, config);
  return new ServerProcess(port, [NGINX, "-c", file, "-e", join(directory, "error.log")]);
}

// The programs besides Node that service tests need.
import { spawnSync } from "node:child_process";
import { type TestAPI, test } from "vitest";
import { findChromium } from "../../bench/harness/browser.ts";
import { MOSQUITTO } from "./mosquitto.ts";
import { natsProgram } from "./nats-server.ts";
import { pgbouncerProgram } from "./pgbouncer.ts";
import { postgresDirectory } from "./postgres-server.ts";
import { NGINX } from "./real-servers.ts";

export type ProgramName =
  | "bun"
  | "chromium"
  | "curl"
  | "deno"
  | "mosquitto"
  | "nats-server"
  | "nginx"
  | "openssl"
  | "pgbouncer"
  | "postgresql"
  | "ps"
  | "python3"
  | "python3-websockets"
  | "strace"
  | "systemd-analyze";

function onPath(program: string, name: string, installer = "apt-get install"): () => void {
  return () => {
    if (spawnSync(program, ["--help"]).error !== undefined)
      throw new Error(`no ${program}: ${installer} ${name}`);
  };
}

const CHECK_PYTHON = `
import sys, cryptography, pip, setuptools, websockets.asyncio.client
sys.exit(sys.version_info < (3, 15))`;

/** The Python on the PATH, if it can build and run `features/client/python`. */
export function devicePython(): string {
  if (spawnSync("python3", ["-c", CHECK_PYTHON]).status === 0) return "python3";
  throw new Error(
    "no Python 3.15 with the client's libraries: activate a virtual environment of Python 3.15, " +
      "and run pip install -r .ci/python-tools.txt",
  );
}

/** Each throws an error that names the package to install when its program is missing. */
const FINDERS: Readonly<Record<ProgramName, () => unknown>> = {
  bun: onPath("bun", "bun", "npm install --global"),
  chromium: findChromium,
  curl: onPath("curl", "curl"),
  deno: onPath("deno", "deno", "npm install --global"),
  mosquitto: onPath(MOSQUITTO, "mosquitto"),
  "nats-server": natsProgram,
  nginx: onPath(NGINX, "nginx"),
  openssl: onPath("openssl", "openssl"),
  pgbouncer: pgbouncerProgram,
  postgresql: postgresDirectory,
  ps: onPath("ps", "procps"),
  python3: onPath("python3", "python3"),
  "python3-websockets": devicePython,
  rclone: onPath("rclone", "rclone"),
  strace: onPath("strace", "strace"),
  "systemd-analyze": onPath("systemd-analyze", "systemd"),
};

/**
 * Vitest's `test` for tests that need these programs. If one is missing, the tests are skipped and the package to
 * install is printed. Under `CI` it throws instead, so that a skipped test is never taken for a passed one.
 */
export function testWith(...programs: ProgramName[]): TestAPI {
  for (const program of programs) {
    try {
      FINDERS[program]();
    } catch (error) {
      if (process.env.CI) throw error;
      process.stderr.write(`skipped: ${(error as Error).message}\n`);
      return test.skipIf(true) as TestAPI;
    }
  }
  return test;
}

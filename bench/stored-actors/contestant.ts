/** What a contestant provides, and what the contestants share. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Pool } from "undici";
import type { Servers } from "./servers.ts";
import type { UnitKind } from "./unit.ts";

/** Calls that are outstanding at once, and so the connections of a client that uses HTTP. */
export const OUTSTANDING = 128;

const START_LIMIT_MS = 55_000;
const POLL_MS = 10;

/** The client of a running system. Each call resolves with its object's number of changes. */
export interface Client extends AsyncDisposable {
  /** Calls an object that will be called again, so a connection to it may be kept. */
  step(kind: UnitKind, key: string): Promise<number>;
  /** Calls a new counter. */
  stepOnce(key: string): Promise<number>;
}

/** Starts a system's servers. They need not answer yet when it resolves. */
export type Start = (servers: Servers) => Promise<Client>;

/** Installs a system and loads its client library, which is not timed. */
export type System = () => Promise<Start>;

/** Retries while a server starts. Rejects with the last error if it does not. */
export async function whenStarted<T>(attempt: () => Promise<T>): Promise<T> {
  const endMs = performance.now() + START_LIMIT_MS;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > endMs) throw error;
      await sleep(POLL_MS);
    }
  }
}

/** POST requests to a loopback port, over connections that are kept open. */
export class JsonClient implements AsyncDisposable {
  readonly #pool: Pool;

  constructor(port: number) {
    this.#pool = new Pool(`http://127.0.0.1:${port}`, { connections: OUTSTANDING });
  }

  /** Resolves with the parsed answer. Rejects unless the status is below 300. */
  async post<Answer>(path: string, body?: string): Promise<Answer> {
    const headers = body === undefined ? {} : { "content-type": "application/json" };
    const answer = await this.#pool.request({ method: "POST", path, headers, body: body ?? null });
    const text = await answer.body.text();
    assert.ok(answer.statusCode < 300, text);
    return JSON.parse(text) as Answer;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#pool.destroy();
  }
}

/** A client that makes each call with a POST to `pathOf(kind, key)`. */
export function postClient(
  port: number,
  pathOf: (kind: UnitKind, key: string) => string,
  body?: string,
): Client {
  const http = new JsonClient(port);
  return {
    step: (kind, key) => http.post(pathOf(kind, key), body),
    stepOnce: (key) => http.post(pathOf("counter", key), body),
    [Symbol.asyncDispose]: () => http[Symbol.asyncDispose](),
  };
}

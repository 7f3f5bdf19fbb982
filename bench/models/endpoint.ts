// A local OpenAI-compatible endpoint with one of three kinds of limit.
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

/** What limits an endpoint. */
export type EndpointLimit =
  /** Requests beyond the slots get a 429, or wait. */
  | { readonly type: "refuses" | "queues"; readonly slots: number }
  /** It takes this many requests in each window. The first window begins with the first request. */
  | { readonly type: "quota"; readonly requests: number; readonly windowMs: number };

/** A running endpoint. */
export interface LimitedEndpoint extends AsyncDisposable {
  readonly url: string;
  readonly counts: { readonly answered: number; readonly refused: number };
}

const CHUNK = {
  choices: [{ index: 0, delta: { content: "yes" }, finish_reason: "stop" }],
  usage: { prompt_tokens: 5, completion_tokens: 1 },
};

/** The least time in which such an endpoint can answer this many requests, ms. */
export function leastMs(limit: EndpointLimit, requests: number, answerMs: number): number {
  if (limit.type !== "quota") return Math.ceil(requests / limit.slots) * answerMs;
  return (Math.ceil(requests / limit.requests) - 1) * limit.windowMs + answerMs;
}

/** Starts an endpoint that works on each request for `answerMs`. */
export async function startLimitedEndpoint(
  limit: EndpointLimit,
  answerMs: number,
): Promise<LimitedEndpoint> {
  const counts = { answered: 0, refused: 0 };
  const queued: ServerResponse[] = [];
  const usedByWindow: number[] = [];
  let firstMs: number | undefined;
  let working = 0;

  function work(response: ServerResponse): void {
    working++;
    setTimeout(() => {
      working--;
      counts.answered++;
      response.writeHead(200, { "content-type": "text/event-stream" });
      response.end(`data: ${JSON.stringify(CHUNK)}\n\ndata: [DONE]\n\n`);
      const next = queued.shift();
      if (next !== undefined) work(next);
    }, answerMs);
  }

  function refuse(response: ServerResponse, message: string, waitMs: number): void {
    counts.refused++;
    response.writeHead(429, { "retry-after": String(Math.ceil(waitMs / 1000)) });
    response.end(JSON.stringify({ error: { message, code: "rate_limit_exceeded" } }));
  }

  function admit(response: ServerResponse): void {
    if (limit.type === "quota") {
      firstMs ??= performance.now();
      const sinceMs = performance.now() - firstMs;
      const window = Math.floor(sinceMs / limit.windowMs);
      usedByWindow[window] = (usedByWindow[window] ?? 0) + 1;
      const leftMs = limit.windowMs - (sinceMs % limit.windowMs);
      if (usedByWindow[window] <= limit.requests) work(response);
      else refuse(response, "Rate limit reached on requests per min (RPM)", leftMs);
    } else if (working < limit.slots) work(response);
    else if (limit.type === "queues") queued.push(response);
    else refuse(response, "Too many requests", 1000);
  }

  const server = createServer((request, response) => {
    request.resume().on("end", () => admit(response));
  });
  await once(server.listen({ port: 0, host: "127.0.0.1", backlog: 4096 }), "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1`,
    counts,
    async [Symbol.asyncDispose]() {
      queued.length = 0;
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

// A mock of an OpenAI-compatible endpoint with a rate limit: it refuses requests beyond its slots with 429.
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

const SLOTS = 400;
const ANSWER_MS = 400;

/** Starts it on a free port of this machine. */
export async function startEndpoint() {
  const counts = { requests: 0, refused: 0 };
  let working = 0;
  const server = createServer(async (request, response) => {
    // A request that was cancelled has no body.
    const body = await json(request).catch(() => undefined);
    if (body === undefined) return;
    counts.requests++;
    if (working >= SLOTS) {
      counts.refused++;
      const error = { message: "Too many concurrent requests", code: "rate_limit_exceeded" };
      response.writeHead(429, { "retry-after": "1" }).end(JSON.stringify({ error }));
      return;
    }
    working++;
    setTimeout(() => {
      working--;
      const age = Number(/aged (\d+)/.exec(body.messages[0].content)[1]);
      const choice = { delta: { content: age < 55 ? "Yes." : "No." }, finish_reason: "stop" };
      const chunk = { choices: [choice], usage: { prompt_tokens: 30, completion_tokens: 2 } };
      response.writeHead(200, { "content-type": "text/event-stream" });
      response.end(`data: ${JSON.stringify(chunk)}\n\ndata: [DONE]\n\n`);
    }, ANSWER_MS);
  });
  await once(server.listen({ port: 0, host: "127.0.0.1", backlog: 4096 }), "listening");
  return {
    url: `http://127.0.0.1:${server.address().port}/v1`,
    counts,
    close() {
      server.closeAllConnections();
      return new Promise((resolve) => server.close(resolve));
    },
  };
}

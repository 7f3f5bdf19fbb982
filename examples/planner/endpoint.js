// A local OpenAI-compatible endpoint that streams the replies of mock-model.js.
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { mockModel } from "./mock-model.js";

/** Starts it on a free port of this machine. */
export async function startEndpoint() {
  let calls = 0;
  const server = createServer(async (request, response) => {
    const { text = "", refusal, toolCalls = [] } = mockModel(await json(request));
    const send = (data) => response.write(`data: ${JSON.stringify(data)}\n\n`);
    const say = (delta, finish_reason) => send({ choices: [{ index: 0, delta, finish_reason }] });
    response.writeHead(200, { "content-type": "text/event-stream" });
    for (const content of text.match(/\s*\S+/g) ?? []) await sleep(20, say({ content }));
    if (refusal !== undefined) say({ refusal });
    for (const [index, { name, input }] of toolCalls.entries()) {
      const call = { name, arguments: JSON.stringify(input) };
      say({ tool_calls: [{ index, id: `call_${++calls}`, type: "function", function: call }] });
    }
    say({}, toolCalls.length > 0 ? "tool_calls" : "stop");
    send({ choices: [], usage: { prompt_tokens: 100, completion_tokens: 20 } });
    response.end("data: [DONE]\n\n");
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    url: `http://127.0.0.1:${server.address().port}/v1`,
    close() {
      server.closeAllConnections();
      return new Promise((resolve) => server.close(resolve));
    },
  };
}

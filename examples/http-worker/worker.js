// An agent at the edge, to deploy as it is: Cloudflare Workers, Deno and Bun call `fetch` like this.
import { isSigned } from "./signature.js";

export default {
  async fetch(request, env) {
    const receivedMs = Date.now();
    const body = await request.text();
    // SECRET is the text that `mesh.yaml` names. Cloudflare hands it over, the others have it as Node does.
    const secret = env?.SECRET ?? globalThis.process?.env.SECRET;
    if (request.method === "POST" && !(await isSigned(request.headers, body, secret)))
      return new Response("not signed by the mesh", { status: 401 });
    const { agent, message } = request.method === "POST" ? JSON.parse(body) : {};
    const tooHot = { type: "DATA_CONTRADICTION", expected: "at most 60" };
    if (message?.celsius > 60)
      return Response.json({ state: -1, conflict: { ...tooHot, received: message.celsius } });
    const value = message && { agent, fahrenheit: message.celsius * 1.8 + 32 };
    // With both stamps the mesh learns how long its messages travel, and what time it is here.
    return Response.json({ state: 1, value, receivedMs, answeredMs: Date.now() });
  },
};

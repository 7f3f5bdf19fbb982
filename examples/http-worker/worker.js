// An agent at the edge, to deploy as it is: Cloudflare Workers, Deno and Bun call `fetch` like this.
import { isSigned } from "./signature.js";

export default {
  async fetch(request, env) {
    const receivedMs = Date.now();
    const body = await request.text();
    // SECRET is the shared secret that `mesh.yaml` refers to. Cloudflare passes it in `env`; the others use
    // `process.env`.
    const secret = env?.SECRET ?? globalThis.process?.env.SECRET;
    if (request.method === "POST" && !(await isSigned(request.headers, body, secret)))
      return new Response("not signed by the mesh", { status: 401 });
    const { agent, message } = request.method === "POST" ? JSON.parse(body) : {};
    const tooHot = { type: "DATA_CONTRADICTION", expected: "at most 60" };
    if (message?.celsius > 60)
      return Response.json({ state: -1, conflict: { ...tooHot, received: message.celsius } });
    const value = message && { agent, fahrenheit: message.celsius * 1.8 + 32 };
    // The two timestamps let the mesh estimate the network delay and this host's clock offset.
    return Response.json({ state: 1, value, receivedMs, answeredMs: Date.now() });
  },
};

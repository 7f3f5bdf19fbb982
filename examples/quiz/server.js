// A quiz whose questions appear in all tabs at the same moment. It needs `npm install hono @hono/node-server`.
import { once } from "node:events";
import { serve } from "@hono/node-server";
import { serveStatic } from "@hono/node-server/serve-static";
import { Hono } from "hono";
import { attachMesh, createMesh } from "mesh-30k";

const mesh = await createMesh({ kinds: new URL("./kinds.js", import.meta.url) });
const app = new Hono().use(serveStatic({ root: `${import.meta.dirname}/public` }));
const server = serve({
  fetch: app.fetch,
  hostname: "127.0.0.1",
  port: Number(process.env.PORT ?? 3000),
});
await once(server, "listening");
await attachMesh(mesh, server, {
  // Players choose their own names. See ../chat for a login.
  authenticate: ({ token }) => token?.slice(0, 20),
  allow: ({ key }) => key === "main",
});
console.log(`Open http://127.0.0.1:${server.address().port}/ in several windows`);

// A kanban board with logins, members, presence, cursors and optimistic moves. In this directory:
//   npm install /path/to/mesh-30k.tgz zod fastify react react-dom vite @vitejs/plugin-react
//   node server.ts
import react from "@vitejs/plugin-react";
import Fastify from "fastify";
import { attachMesh, createMesh, RefusalError } from "mesh-30k";
import { createServer } from "vite";
import { z } from "zod";
import type * as kinds from "./kinds.ts";

const login = z.object({
  name: z.string().regex(/^\w{1,20}$/),
  password: z.string().min(1).max(200),
});

const mesh = await createMesh<typeof kinds>({
  kinds: new URL("./kinds.ts", import.meta.url),
  dataDir: ".board",
  log: "warn",
});
const app = Fastify();
const vite = await createServer({
  root: `${import.meta.dirname}/src`,
  plugins: [react()],
  logLevel: "warn",
  // Only the page's own files, and not the data directory.
  server: { middlewareMode: true, ws: { server: app.server }, fs: { allow: ["."] } },
});

app.post("/login", async (request, reply) => {
  const { data } = login.safeParse(request.body);
  if (data === undefined) return reply.code(400).send("a name has up to 20 letters or digits");
  try {
    return await mesh.get("account", data.name).logIn(data.password);
  } catch (error) {
    if (error instanceof RefusalError) return reply.code(401).send(error.message);
    throw error;
  }
});
app.setNotFoundHandler((request, reply) => vite.middlewares(request.raw, reply.hijack().raw));
app.addHook("preClose", () => vite.close());
app.addHook("onClose", () => mesh.stop());

await attachMesh(mesh, app.server, {
  async authenticate({ token = "" }) {
    const id = /^(\w{1,20}):/.exec(token)?.[1];
    if (id === undefined) return undefined;
    const isKnown = await mesh
      .get("account", id, { create: false })
      .knows(token)
      .catch((error) => (error.code === "MESH_NOT_FOUND" ? false : Promise.reject(error)));
    return isKnown && { id };
  },
});

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => app.close());
const url = await app.listen({ port: Number(process.env.PORT ?? 3000), host: "127.0.0.1" });
console.log(`Open ${url}/ in several tabs`);

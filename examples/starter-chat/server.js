// `node server.js` serves the page through Vite. With `--built` or in production, it serves what `vite build` has written.
import "./env.js";
import { once } from "node:events";
import { createServer } from "node:http";
import { resolve } from "node:path";
import express from "express";
import { attachMesh, createMesh, isReady, notifyReady, RefusalError } from "mesh-30k";
// The workers load the kinds. This import lets `node --watch` see their changes.
import "./kinds.js";

const { HOST = "127.0.0.1", PORT = 3000, MESH_DATA = ".mesh-30k" } = process.env;
const { DATABASE_URL } = process.env;
const mesh = await createMesh({
  kinds: new URL("./kinds.js", import.meta.url),
  dataDir: MESH_DATA,
  log: "warn",
  // With a PostgreSQL database, the agents are stored there: the disk need not last, and instances may overlap.
  ...(DATABASE_URL !== undefined && { store: DATABASE_URL, nodes: {} }),
});

/** The user whose session a token is. */
async function userOf(token) {
  const [, id] = /^(\w{1,20})\.\w{48}$/.exec(token) ?? [];
  if (id === undefined) return undefined;
  try {
    return (await mesh.get("account", id, { create: false }).knows(token)) ? { id } : undefined;
  } catch (error) {
    if (error.code === "MESH_NOT_FOUND") return undefined;
    throw error;
  }
}

const app = express();
const server = createServer(app);
const clients = await attachMesh(mesh, server, {
  authenticate: ({ token }) => userOf(token),
  // For images. The default is 1 MiB.
  limits: { maxMessageBytes: 16 * 1024 * 1024 },
});
app.post("/login", express.json(), async ({ body: { name, password } = {} }, response) => {
  if (typeof name !== "string" || !/^\w{1,20}$/.test(name) || typeof password !== "string")
    return response.status(400).type("text").send("a name has up to 20 letters or digits");
  try {
    response.type("text").send(await mesh.get("account", name).logIn(password));
  } catch (error) {
    if (!(error instanceof RefusalError)) throw error;
    response.status(401).type("text").send(error.message);
  }
});
app.post("/logout", express.text(), async ({ body: token }, response) => {
  const user = await userOf(token);
  if (user !== undefined) {
    await mesh.get("account", user.id).logOut(token);
    // The user's other sessions connect again.
    clients.disconnect(user.id, { reconnect: true });
  }
  response.sendStatus(204);
});
app.get("/readyz", (_request, response) => response.sendStatus(isReady(mesh) ? 200 : 503));
if (process.argv.includes("--built") || process.env.NODE_ENV === "production")
  app.use(express.static("dist"));
else {
  const vite = await import("vite");
  // Vite serves every file of the project that no pattern denies.
  const data = vite.normalizePath(resolve(MESH_DATA)).replaceAll(/[()[\]{}*?!+@|]/g, "\\$&");
  const deny = [
    `${data}/**`,
    "**/.mesh-30k/**",
    "**/.git/**",
    ".env*",
    ".npmrc",
    "*.{crt,key,pem}",
    // Backups, frozen files and exports.
    "**/????-??-??T??-??-??.???Z*/**",
    "*.{mesh,jsonl}",
  ];
  const options = {
    // The default loader writes a file, which would make `node --watch` restart.
    configLoader: "native",
    server: {
      middlewareMode: true,
      ws: { server },
      fs: { deny },
    },
  };
  app.use((await vite.createServer(options)).middlewares);
}
await once(server.listen(Number(PORT), HOST), "listening");

// Not `once`: npm and `node --watch` repeat a Ctrl-C, and the second signal would cut the stop short.
for (const signal of ["SIGINT", "SIGTERM"])
  process.on(signal, () => mesh.stop().then(() => process.exit()));
// After a restore of the database, the supervisor has to start this process again.
mesh.on("outage", (outage) => outage?.needsRestart && process.exit(1));
await notifyReady();
console.log(`Open http://127.0.0.1:${server.address().port}/ in two windows`);

// A chat with rooms, history, presence and login. It needs `npm install express`.
import { once } from "node:events";
import express from "express";
import { attachMesh, createMesh } from "mesh-30k";

const mesh = await createMesh({ kinds: new URL("./kinds.js", import.meta.url), dataDir: ".chat" });
const app = express().use(express.static(`${import.meta.dirname}/public`));
const server = app.listen(Number(process.env.PORT ?? 3000), "127.0.0.1");
await once(server, "listening");
await attachMesh(mesh, server, {
  authenticate({ token = "" }) {
    const [, name, password] = /^(\w{1,20}):(.+)$/.exec(token) ?? [];
    return name && mesh.get("account", name).logIn(password);
  },
  allow: ({ kind, key }) => kind === "room" && key !== undefined,
});
console.log(`Open http://127.0.0.1:${server.address().port}/ in several tabs`);

// The guide's server, with default options. Its arguments are the port and, unless it is the control, the data directory.
import { createServer } from "node:http";
import { attachMesh, createMesh } from "../../index.ts";

const [port, dataDir] = process.argv.slice(2);
const kinds = new URL("./kinds.js", import.meta.url);
const mesh = await createMesh({ kinds, log: "silent", ...(dataDir && { dataDir }) });
const server = createServer();
// Before it listens, because nothing else would answer a request that arrived in between.
await attachMesh(mesh, server, {});
server.listen(Number(port), "127.0.0.1");

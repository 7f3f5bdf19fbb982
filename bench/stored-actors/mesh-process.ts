// The guide's server, with default options. Its arguments are the port and, unless it is the control, the data directory.
import { createServer } from "node:http";
import { attachMesh, createMesh } from "../../index.ts";

const [port, dataDir] = process.argv.slice(2);
const kinds = new URL("./kinds.js", import.meta.url);
const mesh = await createMesh({ kinds, log: "silent", ...(dataDir && { dataDir }) });
await attachMesh(mesh, createServer().listen(Number(port), "127.0.0.1"), {});

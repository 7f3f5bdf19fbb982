// Serves a page that turns every tab that opens it into a lamp. Any static web server would do.
//
//   mesh-30k start --remote-kind lamp                  prints the join token
//   JOIN_TOKEN=… node examples/browser-lamps/serve.js  prints the page's URL; MESH_URL names another mesh
//   mesh-30k cascade flash gold --select 'lamp:*'      flashes all tabs at one moment
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";

const { JOIN_TOKEN: token, MESH_URL: mesh = "ws://127.0.0.1:7300/join", PORT = 0 } = process.env;
if (!token) {
  console.error("Set JOIN_TOKEN to the token that `mesh-30k start --remote-kind lamp` printed.");
  process.exit(2);
}

const client = createRequire(import.meta.url).resolve("mesh-30k/client/standalone.js");
const files = new Map([
  ["/", ["text/html", readFileSync(new URL("./index.html", import.meta.url))]],
  ["/lamp.js", ["text/javascript", readFileSync(new URL("./lamp.js", import.meta.url))]],
  ["/client.js", ["text/javascript", readFileSync(client)]],
]);

const server = createServer((request, response) => {
  const [type, body] = files.get(request.url.split("?")[0]) ?? ["text/plain"];
  response.writeHead(body ? 200 : 404, { "content-type": `${type}; charset=utf-8` }).end(body);
});
server.listen(Number(PORT), "127.0.0.1", () => {
  const page = `http://127.0.0.1:${server.address().port}/#${new URLSearchParams({ mesh, token })}`;
  console.log(`Open in several tabs or windows: ${page}`);
});

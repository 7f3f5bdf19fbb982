// Turns a Compose project into a mesh.yaml. See docs/services.md.
//   docker compose config --format json | node compose-members.js > mesh.yaml
import { json } from "node:stream/consumers";

/** By the port inside the container. MQTT, MySQL, PostgreSQL, AMQP, Redis, memcached and MongoDB do not speak HTTP. */
const TCP_PORTS = [1883, 3306, 5432, 5672, 6379, 11211, 27017];
const TLS_PORTS = [443, 8443];

/** The URL of a service's first published TCP port; undefined if it has none. */
function urlOf({ ports = [] }) {
  const first = ports.find(
    ({ published, protocol }) => parseInt(published, 10) > 0 && protocol !== "udp",
  );
  if (first === undefined) return undefined;
  const { target, published, host_ip: address = "0.0.0.0" } = first;
  const scheme = TCP_PORTS.includes(target) ? "tcp" : TLS_PORTS.includes(target) ? "https" : "http";
  const host = { "0.0.0.0": "127.0.0.1", "::": "::1" }[address] ?? address;
  return `${scheme}://${host.includes(":") ? `[${host}]` : host}:${parseInt(published, 10)}`;
}

const { name: project, services } = await json(process.stdin);
const urls = Object.entries(services).map(([name, service]) => [name, urlOf(service)]);
const members = urls
  .filter(([, url]) => url)
  .map(([name, url]) => `\n        ${JSON.stringify(name)}: ${url}`);
console.log(`remote-kinds:
  service:
    http:
      restart: [docker, compose, --project-name, ${JSON.stringify(project)}, restart, "{key}"]
      members:${members.join("") || " {}"}`);

const unreachable = urls.filter(([, url]) => !url).map(([name]) => name);
if (unreachable.length > 0)
  console.error(`not listed, because they publish no TCP port: ${unreachable.join(", ")}`);

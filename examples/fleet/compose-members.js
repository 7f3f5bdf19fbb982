// Turns a Compose project into a mesh.yaml. See docs/services.md.
//   docker compose config --format json | node compose-members.js > mesh.yaml
import { json } from "node:stream/consumers";

/** The ports inside a container that do not speak HTTP. Probed with HTTP, a healthy container would be restarted. */
const TCP_PORTS = [
  ...[21, 22, 53, 139, 389, 445, 636, 2222], // FTP, SSH, DNS, SMB and LDAP
  ...[25, 110, 143, 465, 587, 993, 995, 1025], // mail
  ...[1883, 4222, 5672, 8883, 9092], // MQTT, NATS, AMQP and Kafka
  ...[1433, 3306, 5432, 6379, 11211, 27017], // databases and caches
];
const TLS_PORTS = [443, 8443, 9443];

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
      # Each URL is a guess. Enable restarts once status shows all members as up.
      # restart: [docker, compose, --project-name, ${JSON.stringify(project)}, restart, "{key}"]
      members:${members.join("") || " {}"}`);

const unreachable = urls.filter(([, url]) => !url).map(([name]) => name);
if (unreachable.length > 0)
  console.error(`not listed, because they publish no TCP port: ${unreachable.join(", ")}`);

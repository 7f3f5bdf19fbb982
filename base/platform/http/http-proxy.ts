/**
 * Chooses a request's proxy from `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`. undici's EnvHttpProxyAgent is not used: it
 * has no address ranges in `NO_PROXY`, sends https through `HTTP_PROXY`, and quotes a bad URL with its password.
 */
import { BlockList, isIP } from "node:net";
import { MeshError } from "../../api/actor/errors.ts";
import { maskLogin } from "../logging/mask-login.ts";
import { PROXY_REFUSED } from "./http-retry.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** The proxy for `target`; undefined to connect directly. Throws MESH_PROXY_REFUSED if the variable is not a URL. */
export function proxyFor(target: URL, env: Environment): URL | undefined {
  const name = target.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
  const value = variable(env, name);
  if (value === "") return undefined;
  const exempt = variable(env, "NO_PROXY").toLowerCase();
  if (exempt.split(/[\s,]+/).some((entry) => matches(entry, target))) return undefined;
  const text = value.includes("://") ? value : `http://${value}`;
  if (/^(?:https?|socks5):/i.test(text) && URL.canParse(text)) return new URL(text);
  const message = `${name}: expected an http, https or socks5 URL, got ${JSON.stringify(maskLogin(value))}`;
  throw new MeshError(PROXY_REFUSED, message);
}

/** The lower-case variable takes precedence, as in curl. */
function variable(env: Environment, name: string): string {
  return (env[name.toLowerCase()] || env[name] || "").trim();
}

/** Whether a `NO_PROXY` entry covers `target`: `*`, a domain with its subdomains, an address or a CIDR range. */
function matches(entry: string, target: URL): boolean {
  if (entry === "*") return true;
  // A bare IPv6 address has colons but no port.
  const [, name = entry, port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(entry) ?? [];
  const targetPort = target.port || (target.protocol === "https:" ? "443" : "80");
  if (port !== undefined && port !== targetPort) return false;
  const host = bareHost(target.hostname);
  if (isIP(host) !== 0) return isInRange(host, name);
  const domain = bareHost(name).replace(/^\*?\./, "");
  return domain !== "" && (host === domain || host.endsWith(`.${domain}`));
}

function isInRange(address: string, range: string): boolean {
  const [first, prefix] = range.split("/");
  const network = bareHost(first);
  const version = isIP(network);
  const [family, allBits] = version === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  const bits = prefix === undefined ? allBits : /^\d+$/.test(prefix) ? Number(prefix) : Infinity;
  if (version !== isIP(address) || bits > allBits) return false;
  const list = new BlockList();
  list.addSubnet(network, bits, family);
  return list.check(address, family);
}

/** A host without the brackets of IPv6 or the dot of the DNS root. */
export function bareHost(host: string): string {
  return host.replace(/^\[|\]$|\.$/g, "");
}

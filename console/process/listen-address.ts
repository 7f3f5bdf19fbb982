/** Parses and formats listen addresses. */
import { isIP } from "node:net";

/** A host without brackets, and a port. Port 0 picks a free port. */
export interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

const LOOPBACK = "127.0.0.1";

/** Parses `host:port`, `[ipv6]:port` or a bare port (on 127.0.0.1). Returns undefined for anything else. */
export function readListenAddress(written: string): ListenAddress | undefined {
  const match = /^(?:(?:\[([0-9a-f:.]+)\]|([^:[\]\s]+)):)?(\d{1,5})$/i.exec(written);
  if (match === null) return undefined;
  const [, ipv6, name, digits] = match;
  const port = Number(digits);
  const host = ipv6 ?? name ?? LOOPBACK;
  if (port > 65_535 || (ipv6 !== undefined && isIP(ipv6) !== 6)) return undefined;
  return { host, port };
}

/** Whether a value is an already parsed, valid address. */
export function isListenAddress(value: unknown): value is ListenAddress {
  if (typeof value !== "object" || value === null || !("host" in value)) return false;
  return readListenAddress(writeAddress(value as ListenAddress)) !== undefined;
}

/** Formats the address for a URL, with an IPv6 host in brackets. */
export function writeAddress({ host, port }: ListenAddress): string {
  return `${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
}

/** Whether the host is a loopback address or `localhost`. */
export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || (isIP(host) === 4 && host.startsWith("127."));
}

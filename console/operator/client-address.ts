/** Normalizes client IP addresses. Users spell them in several ways, and dual-stack servers report IPv4 as IPv6. */
import { isIP, SocketAddress } from "node:net";

/** The canonical form of an IP address; undefined if the text is not one. */
export function clientAddress(written: string): string | undefined {
  const ipv4 = /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(written)?.[1] ?? written;
  if (isIP(ipv4) === 4) return ipv4;
  if (isIP(written) === 0) return undefined;
  return new SocketAddress({ address: written, family: "ipv6" }).address;
}

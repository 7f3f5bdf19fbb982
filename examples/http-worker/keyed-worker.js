// The same agent without a shared secret: it only needs the mesh's public key, PUBLIC_KEY, in hex. The library needs
// only WebCrypto's SHA-512, so it also runs on hosts without Ed25519.
import { verifyAsync } from "@noble/ed25519";

export default {
  async fetch(request, env) {
    if (request.method !== "POST") return Response.json({ state: 1 });
    const body = await request.text();
    if (!(await isSigned(request.headers, body, env.PUBLIC_KEY)))
      return new Response("not signed by the mesh", { status: 401 });
    const { message } = JSON.parse(body);
    return Response.json({ state: 1, value: { fahrenheit: message.celsius * 1.8 + 32 } });
  },
};

/** Ed25519 over id, timestamp and body, not older than five minutes (standardwebhooks.com). */
async function isSigned(headers, body, publicKey) {
  const [id, time, signature] = ["id", "timestamp", "signature"].map(
    (name) => headers.get(`webhook-${name}`) ?? "",
  );
  if (!(Math.abs(Date.now() / 1000 - Number(time)) < 300) || !signature.startsWith("v1a,"))
    return false;
  const signed = Uint8Array.from(atob(signature.slice(4)), (character) => character.charCodeAt(0));
  const message = new TextEncoder().encode(`${id}.${time}.${body}`);
  return verifyAsync(signed, message, bytesOf(publicKey));
}

const bytesOf = (hex) => Uint8Array.from(hex.match(/../g) ?? [], (byte) => Number(`0x${byte}`));

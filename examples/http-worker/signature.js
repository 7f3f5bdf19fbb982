/** HMAC-SHA256 over id, timestamp and body, not older than five minutes (standardwebhooks.com). */
export async function isSigned(headers, body, secret) {
  const [id, time, signature] = ["id", "timestamp", "signature"].map(
    (name) => headers.get(`webhook-${name}`) ?? "",
  );
  if (!(Math.abs(Date.now() / 1000 - Number(time)) < 300) || !signature.startsWith("v1,"))
    return false;
  const bytes = (text) => new TextEncoder().encode(text);
  const key = await crypto.subtle.importKey(
    "raw",
    bytes(secret),
    { name: "HMAC", hash: "SHA-256" },
    false,
    ["verify"],
  );
  const signed = Uint8Array.from(atob(signature.slice(3)), (character) => character.charCodeAt(0));
  return crypto.subtle.verify("HMAC", key, signed, bytes(`${id}.${time}.${body}`));
}

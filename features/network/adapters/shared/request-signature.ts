/**
 * Signs requests as specified by Standard Webhooks (standardwebhooks.com), so that receivers can verify them with an
 * existing library. The signature covers `id.timestamp.body`, where the id is the idempotency key.
 */
import { createHmac, createPrivateKey, type KeyObject, sign } from "node:crypto";
import { InvalidOptionError } from "../../../../base/api/actor/errors.ts";
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import type { KindOptions } from "../../../../base/platform/kind-options.ts";
import { privateKeyOf, SEED_BYTES } from "../../../../base/trust/crypto/signatures.ts";

/** Signs one attempt; `timestampS` is in whole seconds since the epoch. */
export type Signer = (id: string, timestampS: number, body: string) => string;

/** Shorter secrets can be brute-forced. */
const MIN_SECRET_BYTES = 16;

/** Where signed requests go. */
export interface WebhookTarget {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly sign: Signer | undefined;
}

/** Reads the options `url`, `secret` and `headers` of `field`. Throws InvalidOptionError. */
export function readWebhookTarget(field: string, read: KindOptions): WebhookTarget {
  const url = read.required("url");
  const secret = read.secret("secret");
  const sign = secret === undefined ? undefined : createSigner(`${field}.secret`, secret);
  const headers = read.headers("headers");
  read.oneLogin("url", "authorization" in headers);
  return { url, headers, sign };
}

/**
 * Creates a signer: HMAC-SHA256 (`v1,…`) for `whsec_…` or plain text, Ed25519 (`v1a,…`) for `whsk_…` or a PEM private
 * key. Throws InvalidOptionError, without quoting the secret, if it is invalid.
 */
export function createSigner(field: string, secret: string): Signer {
  if (secret.startsWith("whsk_") || secret.includes("PRIVATE KEY")) {
    const key = readPrivateKey(field, secret);
    return (id, timestampS, body) =>
      `v1a,${sign(null, Buffer.from(`${id}.${timestampS}.${body}`), key).toString("base64")}`;
  }
  const isEncoded = secret.startsWith("whsec_");
  const bytes = isEncoded ? Buffer.from(secret.slice(6), "base64") : Buffer.from(secret);
  if (bytes.length < MIN_SECRET_BYTES) {
    const expected = `a secret of at least ${MIN_SECRET_BYTES} bytes`;
    throw new InvalidOptionError(field, `${bytes.length} bytes`, expected);
  }
  return (id, timestampS, body) =>
    `v1,${createHmac("sha256", bytes).update(`${id}.${timestampS}.${body}`).digest("base64")}`;
}

/** The headers of one attempt to POST the JSON `body`, with `id` as its idempotency key. */
export function webhookHeaders(
  { headers, sign }: WebhookTarget,
  id: string,
  nowMs: number,
  body: string,
): Record<string, string> {
  const timestampS = Math.floor(nowMs / 1000);
  return {
    "content-type": "application/json",
    ...headers,
    "idempotency-key": id,
    "webhook-id": id,
    "webhook-timestamp": String(timestampS),
    ...(sign !== undefined && { "webhook-signature": sign(id, timestampS, body) }),
  };
}

function readPrivateKey(field: string, secret: string): KeyObject {
  const key = attempt(() =>
    secret.startsWith("whsk_")
      ? // Some formats append the public key to the seed. It is derivable, so it is dropped.
        privateKeyOf(Buffer.from(secret.slice(5), "base64").subarray(0, SEED_BYTES))
      : createPrivateKey(secret),
  );
  if (key?.asymmetricKeyType === "ed25519") return key;
  throw new InvalidOptionError(
    field,
    "a private key",
    "an Ed25519 key, as PEM or as whsk_ with the base64 of its 32 bytes of seed",
  );
}

// A NATS server with credentials-file authentication: the operator setup that `nsc` would generate.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { nkeys } from "@nats-io/transport-node";

type KeyPair = ReturnType<typeof nkeys.createUser>;

const UNLIMITED = { subs: -1, data: -1, payload: -1 };
const ACCOUNT_LIMITS = {
  ...UNLIMITED,
  imports: -1,
  exports: -1,
  wildcards: true,
  conn: -1,
  leaf: -1,
  mem_storage: -1,
  disk_storage: -1,
  streams: -1,
  consumer: -1,
};

/** A NATS claim by `issuer` about `subject`. */
function claim(issuer: KeyPair, subject: KeyPair, type: string, what: object): string {
  const claims = {
    jti: subject.getPublicKey(),
    iat: Math.floor(Date.now() / 1_000),
    iss: issuer.getPublicKey(),
    name: type,
    sub: subject.getPublicKey(),
    nats: { ...what, type, version: 2 },
  };
  const said = [{ typ: "JWT", alg: "ed25519-nkey" }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  const signature = Buffer.from(issuer.sign(Buffer.from(said))).toString("base64url");
  return `${said}.${signature}`;
}

/** Writes an operator with one account to `folder`: the server's configuration, and a user's credentials. */
export function makeOperator(folder: string): { config: string; credentials: string } {
  const [operator, system, account, user] = [
    nkeys.createOperator(),
    nkeys.createAccount(),
    nkeys.createAccount(),
    nkeys.createUser(),
  ];
  const accounts = [system, account].map((each) => {
    const limits = each === system ? UNLIMITED : ACCOUNT_LIMITS;
    return `${each.getPublicKey()}: ${claim(operator, each, "account", { limits })}`;
  });
  const config = join(folder, "operator.conf");
  const lines = [
    `operator: ${claim(operator, operator, "operator", {})}`,
    `system_account: ${system.getPublicKey()}`,
    "resolver: MEMORY",
    `resolver_preload: {\n${accounts.join("\n")}\n}`,
  ];
  writeFileSync(config, lines.join("\n"));
  const credentials = join(folder, "node.creds");
  const seed = Buffer.from(user.getSeed()).toString();
  const file = [
    ["NATS USER JWT", claim(account, user, "user", UNLIMITED)],
    ["USER NKEY SEED", seed],
  ].map(([name, what]) => `-----BEGIN ${name}-----\n${what}\n------END ${name}------\n`);
  writeFileSync(credentials, file.join("\n"), { mode: 0o600 });
  return { config, credentials };
}

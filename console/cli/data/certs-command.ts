/** `certs`: creates, lists and renews the TLS certificates used between machines. */

import {
  DEFAULT_DAYS,
  MAX_DAYS,
  TIERS,
  type TierCertificate,
  TierCertificates,
  type TierRequest,
} from "../../../base/trust/keys/tier-certificates.ts";
import { type Arguments, type MeshCommand, meshCommand } from "../../command/command.ts";
import {
  choiceArgument,
  choiceOption,
  countOption,
  flagOption,
  textArgument,
  textOption,
} from "../../command/parameters.ts";
import { usageError } from "../../terminal/exit.ts";
import type { Style } from "../../terminal/style.ts";
import { tableOf } from "../../terminal/table.ts";

const ACTIONS = ["init", "list", "issue", "rotate"] as const;

/** What `certs --json` prints. */
interface Outcome {
  readonly action: (typeof ACTIONS)[number];
  readonly dryRun: boolean;
  readonly folder: string;
  /** Names of the certificates created or renewed, or that would be in a dry run. */
  readonly made: readonly string[];
  /** All current certificates; empty after a dry run of `init`. */
  readonly certificates: readonly TierCertificate[];
}

const PARAMETERS = {
  action: choiceArgument(ACTIONS, "init, list (default), issue or rotate"),
  name: textArgument("a name", "issue: the machine's name; rotate: a machine's name, all, or ca"),
  tier: choiceOption("tier", TIERS, `issue: ${TIERS.join(", ")} (default: node)`),
  hosts: textOption(
    "a,b",
    "names or addresses separated by commas",
    "host names and addresses of a server (init default: localhost,127.0.0.1,::1)",
  ),
  days: countOption(
    1,
    MAX_DAYS,
    `days of validity, at most ${MAX_DAYS} (default: 30; rotate: same as before)`,
  ),
  dryRun: flagOption("show what would be created, without creating it"),
};
type Given = Arguments<typeof PARAMETERS>;

/** `certs [init|list|issue NAME|rotate [NAME|all|ca]]`. */
export const certsCommand: MeshCommand = meshCommand({
  name: "certs",
  help: "Create, list and renew the TLS certificates used between machines.",
  details:
    "The files are under certs/ in the data directory. ca.pem is the certificate authority (CA) that all machines " +
    "trust. NAME.pem is one machine's certificate and key, readable only by its owner. The CA's key is encrypted " +
    "as for `keys`: with MESH_KEYS_PASSPHRASE, or the key file keys/seal.key or MESH_KEYS_FILE. init creates the " +
    "CA and certificates for a server (nats-server, PostgreSQL), the orchestrator and a first node. issue NAME " +
    "creates one for another machine. Certificates are valid for 30 days and cannot be revoked, so use a longer " +
    "--days only if monthly renewal is impossible. rotate renews those with less than a third of their lifetime " +
    "left, rotate NAME renews one, and rotate all renews all. Old certificates stay valid until they expire. " +
    "rotate ca creates a new CA: distribute ca.pem, which then contains both CAs, before you run rotate all. " +
    "list exits with code 1 if a certificate has expired.",
  parameters: PARAMETERS,
  examples: [
    "certs init --hosts nats,localhost,127.0.0.1",
    "certs issue node-2",
    "certs rotate --dry-run",
    "certs rotate ca",
  ],
  changes: ({ action, dryRun }) => dryRun !== true && action !== undefined && action !== "list",
  destroys: true,
  check: ({ action = "list", name, tier, hosts, days }, refuse) => {
    if (action === "issue" && name === undefined) refuse("issue needs a <name>");
    if ((action === "init" || action === "list") && name !== undefined)
      refuse(`${action} takes no <name>, got ${JSON.stringify(name)}`);
    if (action !== "issue" && tier !== undefined) refuse("--tier applies only to issue");
    if (action !== "issue" && action !== "init" && hosts !== undefined)
      refuse("--hosts applies only to init and issue");
    if ((action === "list" || name === "ca") && days !== undefined)
      refuse("--days applies only to init, issue and rotate of certificates");
  },
  run: async ({ mesh }, args): Promise<Outcome> => {
    if (mesh.dataDir === undefined)
      throw usageError("certs", "this mesh has no data directory: start it with --data");
    return act(mesh.dataDir, args, process.env);
  },
  withoutMesh: (dataDir, args, { env }) => act(dataDir, args, env),
  render: renderOutcome,
  failed: ({ action, certificates }) =>
    action === "list" && certificates.some(({ state }) => state === "expired"),
});

async function act(dataDir: string, given: Given, env: NodeJS.ProcessEnv): Promise<Outcome> {
  const { action = "list", dryRun = false } = given;
  const store = new TierCertificates(dataDir, env);
  const made = dryRun ? plan(store, given) : await change(store, given);
  // Only `list` and a dry run of `init` work before the authority exists.
  const mayLack = action === "init" || action === "list";
  const certificates = store.exists || !mayLack ? store.list() : [];
  return { action, dryRun, folder: store.folder, made, certificates };
}

function plan(store: TierCertificates, given: Given): readonly string[] {
  const { action = "list", name } = given;
  if (action === "init") return ["ca", ...requestsOf(given).map((request) => request.name)];
  if (action === "issue") return [String(name)];
  if (action === "rotate")
    return name === "ca" ? ["ca"] : store.toRotate(name).map((certificate) => certificate.name);
  return [];
}

async function change(store: TierCertificates, given: Given): Promise<readonly string[]> {
  const { action, name, days } = given;
  if (action === "rotate" && name !== "ca") return store.rotate(name, days);
  if (action === "rotate") await store.rotateAuthority();
  if (action === "init") await store.init(requestsOf(given));
  if (action === "issue") await store.issue(requestsOf(given)[0]);
  return plan(store, given);
}

function requestsOf({ action, name, tier = "node", hosts, days }: Given): readonly TierRequest[] {
  const common = { days: days ?? DEFAULT_DAYS };
  const named = hosts?.split(",").map((host) => host.trim()) ?? [];
  if (action === "issue") return [{ name: String(name), tier, hosts: named, ...common }];
  const here = named.length > 0 ? named : ["localhost", "127.0.0.1", "::1"];
  return [
    { name: "server", tier: "server", hosts: here, ...common },
    { name: "orchestrator", tier: "orchestrator", hosts: [], ...common },
    { name: "node-1", tier: "node", hosts: [], ...common },
  ];
}

function renderOutcome(
  { action, dryRun, folder, made, certificates }: Outcome,
  style: Style,
): string {
  if (dryRun && action !== "list") {
    const what = made.length === 0 ? "nothing (none is due)" : made.join(", ");
    return `Would ${action === "rotate" ? "renew" : "create"} ${what} in ${folder}; nothing was done`;
  }
  const none = `no certificates in ${folder}: create them with certs init`;
  const page = tableOf(certificates, none, style, {
    NAME: ({ name }) => name,
    TIER: ({ tier }) => tier,
    HOSTS: ({ hosts }) => hosts.join(" ") || "–",
    UNTIL: ({ notAfterMs }) => new Date(notAfterMs).toISOString(),
    STATE: ({ state }) => (state === "valid" ? state : style.yellow(state)),
    FINGERPRINT: ({ fingerprint }) => fingerprint.slice(0, 16),
  });
  if (action === "list") return page;
  const word = action === "rotate" ? "Renewed" : "Created";
  const done =
    made.length === 0
      ? "No certificate is due for renewal"
      : `${style.green(word)} ${made.join(", ")} in ${folder}`;
  return `${done}\n${page}`;
}

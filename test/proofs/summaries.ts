// The wording of test/proofs/summary.md. A proof without a summary is shown in the words of its rows.

export interface Summary {
  readonly done: string;
  /** The nouns whose numbers are added up from the `count` of the rows. */
  readonly counted: readonly string[];
  /** Shown only if every row holds, so it must claim no more than they check. */
  readonly held: string;
}

export const SUMMARIES: Readonly<Record<string, Summary>> = {
  "ordinary-day": {
    done: "bursts at 30,000 fixed and 30,000 named agents, some faulty, then `kill -9`",
    counted: ["asks", "one-way calls"],
    held: "every healthy agent was served; no state was wrong",
  },
  "release-upgrade": {
    done: "two nodes of the last release stopped or killed in five ways, then started with this one",
    counted: ["acknowledged transfers", "waiting operations"],
    held: "none lost, none twice",
  },
  interleavings: {
    done: "the shared-memory protocols stepped through their interleavings, with thread deaths",
    counted: ["states", "mutants"],
    held: "no error; every mutant was found",
  },
  "worker-kills": {
    done: "workers killed under load",
    counted: ["deaths", "messages"],
    held: "none lost, torn, reordered or handled twice",
  },
  "power-cuts": {
    done: "simulated power cuts while the journal, conflict log and frozen files are written",
    counted: ["cuts"],
    held: "nothing acknowledged was lost, except by a control that does not sync",
  },
  "process-kills": {
    done: "`kill -9` during the same writes",
    counted: ["kills", "acknowledged"],
    held: "none lost",
  },
  "durable-kills": {
    done: "`kill -9` of a mesh under durable load",
    counted: ["kills", "messages"],
    held: "none lost, reordered or applied twice",
  },
  "damaged-files": {
    done: "flipped bits, zeroed pages, lost tails, missing and older files in a data directory, after stops and kills",
    counted: ["damages"],
    held: "no call gave a wrong value; `check` found each incomplete `find`; `salvage` recovered every untouched agent",
  },
  partitions: {
    done: "three nodes with and without NATS: partitions from their servers, in one or both directions; kills, pauses, database restarts",
    counted: ["acknowledged transfers", "reads", "calls of clients", "events", "backups restored"],
    held: "none lost, applied twice, stale or undone",
  },
  "graceful-stops": {
    done: "stops of one of three nodes, with and without NATS, whose deadlines end the handover",
    counted: ["calls", "workflows", "events"],
    held: "none lost, repeated or failed",
  },
  "node-kills": {
    done: "`kill -9` of a node under durable load, also with its disk",
    counted: ["kills", "messages"],
    held: "none lost or applied twice; its agents answered within 5 s",
  },
  "server-kills": {
    done: "NATS servers and PostgreSQL killed",
    counted: ["messages", "conflicts"],
    held: "none lost or applied twice",
  },
  revocations: {
    done: "a sending agent revoked on another node",
    counted: ["revocations"],
    held: "its messages were refused within 1 s",
  },
  "node-storms": {
    done: "three simulated nodes killed, paused and cut off",
    counted: ["seeds", "takeovers"],
    held: "no message lost; no sector had two holders",
  },
  "simulated-seeds": {
    done: "simulated storms of all faults",
    counted: ["seeds"],
    held: "every invariant",
  },
  hosting: {
    done: "the starter with only PostgreSQL: deploys, kills, and returns to older databases and disks",
    counted: ["calls", "runs", "ledgers", "payments"],
    held: "none lost or applied twice; each ledger equalled that of a new node",
  },
  "simulated-hour": {
    done: "long simulations, with and without faults; availability over five worker outages",
    counted: ["events", "s measured"],
    held: "every invariant and KPI target",
  },
  "journal-storms": {
    done: "simulated crashes and failed writes of the journal",
    counted: ["seeds", "acknowledged"],
    held: "none lost, reordered or applied twice",
  },
  forgeries: {
    done: "forged, altered, replayed and expired messages",
    counted: ["messages"],
    held: "none accepted; no valid one refused",
  },
  renewals: {
    done: "all keys renewed under load",
    counted: ["messages"],
    held: "none lost, refused or handled twice",
  },
  "hostile-memory": {
    done: "another thread flips bits in a signed lane",
    counted: ["frames"],
    held: "none delivered altered",
  },
  "malformed-input": {
    done: "malformed files, frames, commands and requests",
    counted: ["cases"],
    held: "no crash",
  },
  "operator-days": {
    done: "scripted attacks by operators, and ordinary days",
    counted: ["variants", "days"],
    held: "every attack was found; no false alarm",
  },
  "timing-attacks": {
    done: "a tenth of the agents misreport their timing; honest runs",
    counted: ["attacks", "runs"],
    held: "every attack was found within 10 s after all had reported; no false alarm",
  },
  "small-machine": {
    done: "the starter's systemd unit on [an emulated Debian with 1 GB](README.md#a-small-machine): reboots, power cuts and a full disk",
    counted: ["transfers"],
    held: "none lost or applied twice",
  },
  "small-fleet": {
    done: "the same for the unit of a fleet with 136 services",
    counted: ["reboot", "cut"],
    held: "it kept its routes, named its dead service and answered calls",
  },
  containers: {
    done: "the Docker commands of [Deployment](deployment.md)",
    counted: ["lines"],
    held: "all worked as described",
  },
};

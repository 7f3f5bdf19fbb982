/** The life cycle of a mesh under `start`, from boot to shutdown. */

import { basename, join } from "node:path";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Cut } from "../../../base/api/mesh/cut.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { NodeOutage } from "../../../base/api/mesh/node-api.ts";
import { defaultDataWaitMs, notifyReady, whenFree } from "../../../base/platform/deploys.ts";
import { Deferred, withDeadline } from "../../../base/platform/promises.ts";
import { unlessAborted } from "../../../base/platform/until-aborted.ts";
import { rootSecretFault } from "../../../base/trust/keys/root-proof.ts";
import { countNamed } from "../../../features/named/stores/cut-counts.ts";
import { defaultWorkers } from "../../../runtime/config/default-workers.ts";
import { countStates } from "../../../storage/freeze/cut-states.ts";
import { renderReload } from "../../catalog/repair/reload-command.ts";
import { type FrontEnd, say } from "../../command/front-end.ts";
import { localLine, sizeOf } from "../../command/line.ts";
import { hasOnlyKinds, type Settings } from "../../command/settings.ts";
import { StopSignals } from "../../command/stop-signals.ts";
import type { TypedLine } from "../../command/typed-line.ts";
import { type Control, openControl } from "../../control/control.ts";
import { languageModel } from "../../grammar/language-model.ts";
import type { HttpFrontEnd, HttpPlan } from "../../http-front-end.ts";
import { loadAllowlist } from "../../operator/authenticator-allowlist.ts";
import { Authorizer } from "../../operator/authorizer.ts";
import { type FrontEndName, ownerOf } from "../../operator/role.ts";
import { isLoopback } from "../../process/listen-address.ts";
import { keepMemberReload, type MemberReload } from "../../process/member-source.ts";
import { keepVariables, type Variables } from "../../process/start-variables.ts";
import { onStopRequest } from "../../process/stop-requests.ts";
import { Repl } from "../../repl.ts";
import { followIncidents } from "../../reports/incident-notices.ts";
import { kindsOf } from "../../reports/kind-counts.ts";
import { membersLine } from "../../reports/member-places.ts";
import { describeOutage } from "../../reports/silent-nodes.ts";
import { type StatusDocument, statusDocument } from "../../reports/status.ts";
import { ConsoleError, EXIT } from "../../terminal/exit.ts";
import {
  formatContents,
  formatCount,
  formatDuration,
  formatMoment,
  formatNumber,
  present,
} from "../../terminal/format.ts";
import { Progress } from "../../terminal/progress.ts";
import { createStyle } from "../../terminal/style.ts";
import { escapeControls } from "../../terminal/text-width.ts";
import { AuditLog } from "../audit/audit-log.ts";
import { captureAgentOutput } from "./agent-output.ts";
import type { ClientPlan, ClientServer } from "./client-server.ts";
import { firstScreen } from "./first-screen.ts";
import { joinLines } from "./join-lines.ts";
import { meshOptions } from "./mesh-options.ts";
import { runLines } from "./run-lines.ts";
import type { StartOutcome } from "./start.ts";

/** Extra time after the drain deadline for the mesh to kill what is still running. */
const STOP_GRACE_MS = 10_000;

/** What `start` has read besides the settings. */
interface Plan {
  /** Whether to set the previous journal aside. */
  readonly fresh: boolean;
  /** Undefined when HTTP is off. */
  readonly http: HttpPlan | undefined;
  readonly clients: ClientPlan | undefined;
  /** The settings as environment variables, for starting a copy of this mesh. */
  readonly variables: Variables;
  readonly reloadMembers: MemberReload;
  /** The `--run` commands. */
  readonly lines: readonly TypedLine[];
  /** The frozen mesh that this one starts from. */
  readonly from?: Cut;
}

/** One run of `start`: boots the mesh, runs until it is stopped or `changed` aborts, then drains it. */
export async function runMesh(
  frontEnd: FrontEnd,
  settings: Settings,
  plan: Plan,
  changed?: AbortSignal,
): Promise<StartOutcome> {
  /** Handles sentences that the grammar does not understand. */
  const model = languageModel(frontEnd.env, settings);
  /** The REPL is interactive, so leaving it stops the mesh. */
  const typed = settings.repl && frontEnd.stdin.isTTY === true;

  // An interactive session logs to a file, because log lines would garble the prompt.
  const logFile = settings.logFile ?? (typed ? join(settings.data, "mesh.log") : undefined);
  let repl: Repl | undefined;

  const tell = (message: string): void => say(frontEnd, message);
  const notice = (message: string): void => (repl ? repl.notice(message) : tell(message));

  function outcomeOf(exitCode: number, status: StatusDocument | undefined): StartOutcome {
    return { exitCode, status, seen: typed, ran: plan.lines.length > 0, restarts: false };
  }

  function createAuthorizer(): Authorizer {
    const { data, requireLogin, tokenRole, socketRole, authenticators, authenticatorRoots } =
      settings;
    const isBeyond = plan.http !== undefined && !isLoopback(plan.http.address.host);
    return new Authorizer({
      dataDir: data,
      hasNodes: settings.join !== undefined,
      rootSecretFault,
      requireLogin: requireLogin === true || isBeyond,
      allowlist: loadAllowlist(authenticators, authenticatorRoots),
      tokenRole,
      socketRole,
    });
  }

  function openSocket(mesh: Promise<Mesh>, authorizer: Authorizer): Promise<Control> {
    const { data, sectors, clusters, agents } = settings;
    const { env, commands } = frontEnd;
    const workers = Math.min(settings.workers ?? defaultWorkers(sectors), sectors);
    const planned = { sectors, clustersPerSector: clusters, agentsPerCluster: agents, workers };
    let started: Mesh | undefined;
    // `start` itself reports a failed boot.
    mesh.then(
      (booted) => (started = booted),
      () => {},
    );
    return openControl({
      data,
      env,
      commands,
      mesh,
      abortStart: stopByCommand,
      authorizer,
      // The kinds and services are known only after the boot, and a reload changes the services.
      get size() {
        return started === undefined ? planned : sizeOf(started);
      },
    });
  }

  async function boot(signal: AbortSignal): Promise<Mesh> {
    const { sectors, clusters, agents, kinds, remoteKinds } = settings;
    const [s, c, a, total] = [sectors, clusters, agents, sectors * clusters * agents].map(
      formatNumber,
    );
    const parts = present([
      settings.tree !== undefined
        ? `the tree of ${Object.keys(settings.tree).join(", ")}`
        : !hasOnlyKinds(settings) && `${s} sectors × ${c} clusters × ${a} agents = ${total} agents`,
      kinds && `the kinds of ${escapeControls(basename(kinds))}`,
      ...Object.keys(remoteKinds ?? {}).map((kind) => `the remote kind ${escapeControls(kind)}`),
    ]);
    tell(`starting ${parts.join(", and ")}`);
    const progress = new Progress(frontEnd.stderr, "boot");
    const abort = new AbortController();
    const onStop = (): void => abort.abort(signal.reason);
    signal.addEventListener("abort", onStop, { once: true });
    const options = meshOptions(settings, {
      fresh: plan.fresh,
      logFile,
      from: plan.from,
      signal: abort.signal,
      onProgress: ({ ready, total: all }) =>
        progress.advance(
          ready,
          all,
          `booting: ${formatNumber(ready)} / ${formatNumber(all)} agents`,
        ),
    });
    try {
      const mesh = await frontEnd.createMesh(options);
      if (!signal.aborted) return mesh;
      await mesh.stop({ deadlineMs: 0 });
      throw signal.reason;
    } catch (error) {
      // After a stop signal, report the signal rather than the boot error it caused.
      throw signal.aborted ? signal.reason : error;
    } finally {
      // From here on, the signal requests a drain instead of aborting the boot.
      signal.removeEventListener("abort", onStop);
      progress.done();
    }
  }

  function announce(
    mesh: Mesh,
    control: Control,
    http?: HttpFrontEnd,
    clients?: ClientServer,
  ): void {
    const { agents, workers, uptimeMs } = mesh.status();
    const names = mesh.named?.kinds.map(({ name }) => name);
    const parts = present([
      !hasOnlyKinds(settings) && formatCount(agents.total, "agent"),
      names && `${formatCount(names.length, "kind")} (${names.join(", ")})`,
    ]);
    tell(
      `mesh ready: ${parts.join(" and ")} on ${formatNumber(workers.length)} workers ` +
        `in ${formatDuration(uptimeMs)}; control socket ${control.path}`,
    );
    notifyReady().catch((error) =>
      tell(escapeControls(`could not notify systemd: ${error.message}`)),
    );
    const lines = present([
      restoredLine(mesh),
      membersLine(mesh.topology),
      typed &&
        settings.log !== "silent" &&
        escapeControls(`log: ${logFile}; logs shows its newest lines`),
      plan.from && thawMessage(plan.from),
      http?.announce(),
      clients && escapeControls(clients.sentence),
      ...joinLines(mesh, settings, http?.server.url),
    ]);
    for (const line of lines) tell(line);
  }

  /** Runs the commands and the REPL, then drains the mesh. `restarts` is set if `stop` ended the run. */
  async function serve(
    mesh: Mesh,
    authorizer: Authorizer,
    stop: AbortSignal,
  ): Promise<StartOutcome> {
    const lineFor = (face: FrontEndName) =>
      localLine(mesh, frontEnd.commands, { authorizer, caller: ownerOf(face) });
    repl = settings.repl
      ? new Repl({ ...frontEnd, data: settings.data }, lineFor("repl"), model)
      : undefined;
    const forget = reportEvents(mesh, notice);
    const forgetIncidents = typed ? followIncidents(mesh, notice) : undefined;
    const forgetAlerts = repl && mesh.on("alert", (alert) => repl?.noticeAlert(alert));
    const over = new AbortController();
    const ran = runLines(frontEnd, lineFor("run"), plan.lines, over.signal);
    const failed = await untilEnd(mesh, repl, ran, stop).catch((error: unknown) => error);
    const restarts = stop.aborted;
    // Cancel the running commands, and wait for them to print their output.
    over.abort(failed ?? stop.reason);
    const exitCode = (await ran) > 0 ? EXIT.failure : EXIT.ok;
    repl?.close();
    forget();
    forgetAlerts?.();
    forgetIncidents?.();
    const status = statusDocument(mesh.status(), await kindsOf(mesh));
    await drainMesh(mesh);
    if (failed !== undefined) throw failed;
    return { ...outcomeOf(exitCode, status), restarts };
  }

  /**
   * Resolves when the user, `--for`, a signal or the last command ends the run. Rejects if the mesh stops by itself,
   * or needs a restart.
   */
  async function untilEnd(
    mesh: Mesh,
    repl: Repl | undefined,
    ran: Promise<unknown>,
    stop: AbortSignal,
  ): Promise<void> {
    const { promise, resolve, reject } = new Deferred<void>();
    const gone = "the mesh has stopped because its supervisors gave up; see the log";
    const forget = mesh.on("state", (state) => {
      if (state === "stopped") reject(new ConsoleError("CONSOLE_MESH_GONE", gone));
    });
    const onOutage = (outage: NodeOutage | undefined): void => {
      if (outage?.needsRestart) reject(new MeshError("MESH_STORE", describeOutage(outage)));
    };
    const forgetOutages = mesh.on("outage", onOutage);
    onOutage(mesh.nodes?.status().outage);
    // Keeps the event loop alive when there is no REPL or timer.
    const alive = setInterval(() => {}, 3_600_000);
    if (stop.aborted) resolve();
    if (repl !== undefined) converse(repl).then(resolve, reject);
    // --for starts counting after the --run commands finish.
    const lifeMs = settings.for ?? (plan.lines.length > 0 ? 0 : undefined);
    let ended = false;
    let timer: NodeJS.Timeout | undefined;
    ran.then(() => {
      if (lifeMs !== undefined && !ended) timer = setTimeout(resolve, lifeMs);
    }, reject);
    try {
      await unlessAborted(promise, stop);
    } finally {
      ended = true;
      forget();
      forgetOutages();
      clearInterval(alive);
      clearTimeout(timer);
    }
  }

  /** Runs the REPL. Resolves only if the end of the REPL should stop the mesh. */
  async function converse(repl: Repl): Promise<void> {
    if (typed) for (const line of firstScreen(settings)) tell(line);
    await repl.run();
    if (typed) return;
    // The end of piped input stops the mesh, unless --for is set. /dev/null does not count as piped input.
    if (settings.for === undefined && frontEnd.stdinEnds) return;
    await new Promise(() => {});
  }

  async function drainMesh(mesh: Mesh): Promise<void> {
    const { drain } = settings;
    const message = `stopping: up to ${formatDuration(drain)} for work in progress`;
    tell(typed ? `${message}; Ctrl-C stops at once` : message);
    const limitMs = drain + STOP_GRACE_MS;
    const text = `the mesh has not stopped within ${formatDuration(limitMs)}`;
    await withDeadline(
      mesh.stop({ deadlineMs: drain }),
      limitMs,
      () => new ConsoleError("CONSOLE_STOP", text),
    );
    const { droppedAtStop } = mesh.status("node");
    if (droppedAtStop !== undefined) tell(droppedAtStop.text);
    tell("stopped");
  }

  using stops = new StopSignals(frontEnd);
  const stopByCommand = (): void => stops.abort(new Error("stopped by the stop command"));
  using _ = typed ? captureAgentOutput(notice) : undefined;
  const ready = new Deferred<Mesh>();
  // Consoles that connect during the boot await this promise. Avoid an unhandled rejection if none does.
  ready.promise.catch(() => {});
  const authorizer = createAuthorizer();
  const waitMs = settings.dataWait ?? defaultDataWaitMs();
  let attempts = 0;
  const open = (): Promise<Control> => {
    if (++attempts === 2) tell("waiting for the running mesh to release the data directory");
    return openSocket(ready.promise, authorizer);
  };
  const control = await whenFree(open, "CONSOLE_RUNNING", waitMs, stops.signal);
  let http: HttpFrontEnd | undefined;
  let clients: ClientServer | undefined;
  try {
    // Only now does this process hold the lock on the data directory.
    const { env, commands } = frontEnd;
    const audit = { dataDir: settings.data, env, nowMs: authorizer.wallMs };
    const openLog = (): void => authorizer.open(AuditLog.open(audit));
    await whenFree(openLog, "MESH_DATA_IN_USE", waitMs, stops.signal);
    // Both listen before the boot, so that a port in use fails fast. Their code loads only when it is needed.
    if (plan.http !== undefined) {
      const { openHttpFrontEnd } = await import("../../http-front-end.ts");
      http = await openHttpFrontEnd(plan.http, commands, ready.promise, authorizer);
    }
    if (plan.clients !== undefined) {
      const { openClientServer } = await import("./client-server.ts");
      clients = await openClientServer(plan.clients, settings);
    }
    const mesh = await boot(stops.signal);
    if (mesh.nodes !== undefined) await authorizer.credentials.share(mesh.nodes.credentials, tell);
    clients?.attach(mesh);
    keepVariables(mesh, plan.variables);
    keepMemberReload(mesh, plan.reloadMembers);
    onStopRequest(mesh, stopByCommand);
    ready.resolve(mesh);
    authorizer.shareWith(mesh.audits);
    const end = changed ? AbortSignal.any([stops.signal, changed]) : stops.signal;
    announce(mesh, control, http, clients);
    const outcome = await serve(mesh, authorizer, end);
    return { ...outcome, restarts: outcome.restarts && !stops.signal.aborted };
  } catch (error) {
    ready.reject(error);
    if (stops.signal.aborted && error === stops.signal.reason) {
      tell("stopped before the mesh was ready");
      return outcomeOf(stops.code, undefined);
    }
    throw error;
  } finally {
    await clients?.close();
    await http?.server.close();
    await control.close();
    authorizer.close();
  }
}

/** Reports reloads, threats, and lost or recovered workers. Returns a function that unsubscribes. */
function reportEvents(mesh: Mesh, tell: (message: string) => void): () => void {
  const forgets = [
    mesh.on("reload", (result) => tell(renderReload(result, createStyle(false)))),
    mesh.on("threat", ({ id, kind, subject, state, responses }) => {
      const done = responses.at(-1);
      const what = state === "open" ? (done ?? "found") : state;
      tell(`${id}: ${kind} of ${escapeControls(subject)}: ${escapeControls(what)}`);
    }),
    mesh.on("workerLost", ({ worker, reason }) =>
      tell(`${worker} lost: ${escapeControls(reason)}`),
    ),
    mesh.on("workerBack", ({ worker, afterMs, redelivered }) => {
      tell(
        `${worker} back after ${formatDuration(afterMs)}, ` +
          `${formatNumber(redelivered)} messages redelivered`,
      );
    }),
  ];
  return () => {
    for (const forget of forgets) forget();
  };
}

/** Describes what was restored from the journal; undefined if nothing was. */
function restoredLine({ journal }: Mesh): string | undefined {
  const restored = journal?.status().restored;
  if (restored === undefined) return undefined;
  const { agents, messages, operations, elapsedMs } = restored;
  if (agents + messages + operations === 0) return undefined;
  return (
    `restored ${formatNumber(agents)} agents, ${formatNumber(messages)} messages, ` +
    `${formatNumber(operations)} operations in ${formatDuration(elapsedMs)}`
  );
}

/** Describes what was and was not restored from a frozen mesh. */
function thawMessage(cut: Cut): string {
  const { takenMs, messages, operations, events = [] } = cut;
  const { snapshots, withoutSnapshot: stateless } = countStates(cut);
  const parts = [formatContents(countNamed(cut), snapshots, messages.length)];
  if (events.length > 0) parts.push(`${formatNumber(events.length)} events`);
  if (stateless > 0)
    parts.push(`${formatNumber(stateless)} agents without a snapshot start from scratch`);
  if (operations.length > 0)
    parts.push(`${formatNumber(operations.length)} operation parts are not resumed`);
  return `thawed as of ${formatMoment(takenMs)}: ${parts.join(", ")}`;
}

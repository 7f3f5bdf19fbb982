// Plays the app of a program for members, and reads all agents at each rest.
import { causeOf, memberProgramAgents, refOf, send } from "../../agents/member-program-agents.ts";
import { processesOf } from "../fixed-programs/processes.ts";
import { settingsOf } from "../fixed-programs/stage.ts";
import { passEntries, passUntilQuiet } from "../fixed-programs/waits.ts";
import { type Call, MemberHistory, type Present } from "./history.ts";
import { type Action, CLERKS, DEPOT_ROLES, type MemberProgram, treeOf } from "./program.ts";

const READ_MS = 1000;

export async function runMemberProgram(program: MemberProgram): Promise<MemberHistory> {
  const history = new MemberHistory(program);
  const stage = processesOf(history, (hostOf) =>
    settingsOf(program, memberProgramAgents(history, { hostOf, sleep }), treeOf(program)),
  );
  const { mesh, machine } = stage.run;

  function sleep(ref: number, ms: number): Promise<void> {
    const [host, worker, { threads }] = [stage.hostOf(), mesh.workerOf(ref), mesh];
    const dispatcher = threads.dispatcherOf(worker);
    const isAlive = () =>
      stage.hostOf() === host &&
      threads.isUp(worker) &&
      threads.dispatcherOf(worker) === dispatcher;
    return new Promise((resolve) => machine.time.later(ms, () => isAlive() && resolve()));
  }

  function call(fields: Partial<Call>, begin: (seq: number) => Promise<boolean>): void {
    const entry = history.note("call", { ...fields, host: stage.hostOf() });
    const settle = (outcome) => {
      entry.end = history.note("settled", { call: entry, outcome });
    };
    begin(entry.seq).then(settle, (error) => settle(error.code ?? error.stack));
  }

  function add({ part, key, init }, mustFit = false): void {
    call({ verb: "add", name: `${part}-${key}`, init, mustFit }, (seq) =>
      mesh.add(part, key, { add: seq }).then(({ added }) => added),
    );
  }

  function noteLetter({ message, reason, target }): void {
    const cause = history.entries[causeOf(message)];
    if (cause?.type === "send") history.note("letter", { key: cause.key, reason, target });
  }

  const listLetters = () => mesh.deadLetters.list({ limit: 10_000 });
  const keyOf = ({ message }) => `${causeOf(message)}`;

  async function readAgents(): Promise<Present[]> {
    const refs = mesh.select("all");
    const agents = refs.map((ref) => ({ ref, name: mesh.address(ref), turns: [] }));
    const reads = refs.map((ref) => mesh.ask(ref, "read", { timeoutMs: READ_MS }));
    for (const [i, { value }] of (await Promise.allSettled(reads)).entries()) {
      if (value?.state !== 1) continue;
      const turns = value.value.turns.map((seq) => history.entries[seq]);
      agents[i] = { ...value.value, turns };
    }
    return agents;
  }

  async function rest(): Promise<void> {
    const hasOpenCalls = () => history.all("call").some(({ end }) => end === undefined);
    const isReached = await passUntilQuiet(history, stage, hasOpenCalls);
    for (const watch of history.all("watch")) watch.hasLasted ??= watch.isAlive();
    // The letters that a start has made, before any listener could hear of them.
    for (const letter of listLetters())
      if (history.all("letter", keyOf(letter)).length === 0) noteLetter(letter);
    history.note("rest", { isReached, agents: await readAgents() });
    history.period++;
  }

  /** Takes every place that should be vacant, so that one which was lost shows. */
  function fillPlaces(): void {
    const names = history
      .all("rest")
      .at(-1)
      .agents.map(({ name }) => name);
    const sites = names.filter((name) => name.endsWith("/hub")).map((name) => name.slice(0, -4));
    const roles = [
      ...DEPOT_ROLES.map((role) => `depot/${role}`),
      ...sites.map((site) => `${site}/sensor`),
    ];
    for (const part of ["site", ...roles]) {
      const members = part === "site" ? sites : names.filter((name) => name.startsWith(part));
      for (let left = program.max[part.split("/").at(-1)] - members.length; left > 0; left--)
        add({ part, key: `z${history.entries.length}`, init: { steps: [] } }, true);
    }
  }

  const perform: Record<Action["do"], (action) => unknown> = {
    add,
    remove: ({ name }) => call({ verb: "remove", name }, () => mesh.remove(name)),
    send({ message }) {
      const { entry, outcome } = send(history, mesh, message) ?? {};
      if (entry === undefined || message.via === "ask") return;
      const hear = (status) => {
        entry.status = status;
        if (status === "accepted") entry.accepted = { seq: history.entries.length };
      };
      // The receipt of a test mesh resolves only when the threads are idle, and a fault may come before that.
      if (outcome.status === "accepted") hear("accepted");
      else outcome.then(hear, () => {});
    },
    cascade({ select, inMs, aheadMs, act }) {
      if (select.includes("-") && refOf(mesh, select) === undefined) return;
      const { seq } = history.note("cascade", { key: `${history.entries.length}`, act, aheadMs });
      const operation = {
        payload: { cause: seq },
        at: mesh.wallMs + inMs,
        ...(aheadMs && { aheadMs }),
      };
      mesh.cascade(operation, { select }).catch(() => {});
    },
    replay() {
      history.note("replay", { letters: listLetters().map(keyOf) });
      mesh.deadLetters.replayAll().catch(() => {});
    },
    pass: ({ ms }) => stage.pass(ms),
    async fault({ kind, agent, afterEntries }) {
      await passEntries(history, stage, afterEntries);
      const ref = refOf(mesh, agent);
      await stage.inject(kind, ref === undefined ? CLERKS[afterEntries % 2] : mesh.address(ref));
    },
    rest,
  };

  await stage.run.start();
  mesh.on("deadLetter", noteLetter);
  for (const action of program.actions) {
    // Without an `await`, the mesh does not run between two calls.
    const waiting = perform[action.do](action);
    if (waiting instanceof Promise) await waiting;
  }
  fillPlaces();
  await rest();
  await mesh.stop({ deadlineMs: 0 });
  return history;
}

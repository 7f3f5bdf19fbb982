// Plays the app of a program: sends its messages, injects its faults, and reads the stored states at the end.
import { Observations, optionsOf, SENSOR_PERIOD_MS } from "../../agents/program-agents.ts";
import { History } from "./history.ts";
import { isStored, type Message, type Program, roleOf } from "./program.ts";
import type { Stage } from "./stage.ts";
import { passEntries, passUntilQuiet } from "./waits.ts";

export async function runProgram(
  program: Program,
  makeStage: (history: History, seen: Observations) => Stage,
): Promise<History> {
  const history = new History(program);
  const seen = new Observations();
  const stage = makeStage(history, seen);

  function send(message: Message): void {
    const app = stage.app();
    if (app === undefined) return;
    const key = `${message.id}`;
    const entry = history.note("send", { key, message, from: `app of ${app.host}` });
    const payload = { key, sentAs: entry.seq };
    const outcome = app[message.via](message.to, payload, optionsOf(message));
    const hearReceipt = (status) => {
      entry.status = status;
      if (status === "accepted") entry.acceptedMs = history.nowMs();
    };
    const hearAnswer = ({ state, value }) => {
      if (state !== 1) return;
      history.note("answer", { turn: history.entries[value.turn], shows: value.shows });
    };
    // The receipt of a test mesh resolves only when the threads are idle, and a fault may come before that.
    if (outcome.status === "accepted") hearReceipt("accepted");
    else outcome.then(message.via === "ask" ? hearAnswer : hearReceipt, () => {});
  }

  async function rest(): Promise<void> {
    history.isResting = true;
    let isReached = await passUntilQuiet(history, stage, stage.hasWaitingEvents);
    // A rollback or a reload may have ended the timer that unstashes.
    for (const agent of program.cast) stage.app().tell(agent, "unstash");
    for (const agent of program.pollers) stage.app().tell(agent, "count");
    const parents = program.cast.filter((agent) => roleOf(agent) === "parent");
    await stage.pass(100);
    isReached &&= await passUntilQuiet(history, stage, stage.hasWaitingEvents);
    for (const agent of parents) seen.sensors.set(agent, new Set());
    if (parents.length + program.pollers.length > 0) await stage.pass(2 * SENSOR_PERIOD_MS);
    for (const [agent, { size }] of seen.sensors) history.note("children", { agent, count: size });
    for (const { entry, isAlive } of seen.watches.splice(0)) entry.hasLasted = isAlive();
    history.note("rest", { isReached });
    history.period++;
    history.isResting = false;
  }

  async function readStates(): Promise<void> {
    const agents = program.cast.filter(isStored);
    const reads = agents.map((agent) => stage.app().ask(agent, "read", { timeoutMs: 1000 }));
    const answers = Promise.all(reads);
    await stage.pass(1100);
    for (const [i, { value }] of (await answers).entries()) {
      if (value === undefined) throw new Error(`seed ${program.seed}: ${agents[i]} is silent`);
      const entriesOf = (seqs) => seqs.map((seq) => history.entries[seq]);
      history.states.set(agents[i], entriesOf(value.changes));
      history.begun.push(...entriesOf(value.begun));
    }
    for (const { message, reason } of stage.deadLetters())
      if (reason === "listener-failed") history.eventLetters.add(message.value.turn);
      else history.storedLetters.add(message?.key);
  }

  await stage.start();
  for (const action of program.actions) {
    if (action.do === "send") send(action.message);
    else if (action.do === "pass") await stage.pass(action.ms);
    else if (action.do === "rest") await rest();
    else {
      await passEntries(history, stage, action.afterEntries);
      await stage.inject(action.kind, action.agent);
    }
  }
  await readStates();
  await stage.close();
  return history;
}

// The invariants about what a turn of a stored agent lets others see.
import type { History, Turn } from "../history.ts";
import { isStored, LOSSES } from "../program.ts";
import type { Invariant } from "./invariant.ts";
import { mayRepeat } from "./promised.ts";

/** Whether another attempt at the turn's message may have taken effect. */
function isRedone(history: History, turn: Turn): boolean {
  const hasEffect = (other) =>
    other.change ? history.stands(other) : other.end?.how === "returned";
  return history
    .all("turn", turn.key)
    .some((other) => other.part === turn.part && hasEffect(other));
}

export const allOrNothing: Invariant = {
  name: "6: a turn's changes, tells and events take effect together",
  needs: [
    "a turn that has sent throws",
    "a fault undoes a turn that has sent",
    "a turn changes, tells and stashes",
  ],
  check(history, { fail, saw }) {
    const sends = history.all("send").filter(({ isAtomic }) => isAtomic);
    for (const turn of history.all("turn")) {
      if (!isStored(turn.agent) || turn.part === "continuation") continue;
      const own = sends.filter((send) => send.turn === turn);
      const tells = own.filter(({ message }) => message.via === "tell");
      const event = history.all("event").find((each) => each.turn === turn);
      const hasFailed = turn.end?.how !== "returned";
      if (history.stands(turn)) {
        if (hasFailed) fail(`the change of the failed turn ${turn.seq} is kept`, turn);
        if (turn.part === "before stash" && tells.length > 0)
          saw("a turn changes, tells and stashes");
        const emit = history.all("emit").find((each) => each.turn === turn);
        if (emit && !event) fail(`turn ${turn.seq} is kept without its event`, emit);
        // The invariants 4, 5 and 10 require its tells.
        continue;
      }
      if (history.begun.includes(turn)) fail(`half of turn ${turn.seq} is kept`, turn);
      if (!hasFailed && turn.change === undefined) continue;
      if (tells.length > 0)
        saw(hasFailed ? "a turn that has sent throws" : "a fault undoes a turn that has sent");
      if (event) fail(`turn ${turn.seq} is undone, and its event arrives`, event);
      for (const send of own) {
        // A durable tell does not say which attempt has sent it, and after the loss of a node both may count.
        const isAmbiguous =
          history.all("send", send.key).length > 1 || mayRepeat(history, turn.send);
        if (send.message.durable && isAmbiguous && isRedone(history, turn)) continue;
        // A crash may undo a turn together with the turns that its tells have begun.
        const isEffect = (each) => each.send === send && (hasFailed || history.stands(each));
        const effect = history.all("turn", send.key).find(isEffect);
        if (effect) fail(`turn ${turn.seq} is undone, and ${send.key} takes effect`, effect);
      }
    }
  },
};

export const shownIsStored: Invariant = {
  name: "9: what an answer or event shows is on disk",
  needs: [
    "an answer precedes a loss",
    "an event precedes a loss",
    "a plain agent shows what a read-only turn has told it",
  ],
  check(history, { fail, saw }) {
    for (const output of [...history.all("answer"), ...history.all("event")]) {
      const { type, turn, shows } = output;
      const undone = shows
        .map((seq) => history.entries[seq])
        .find((change) => !history.stands(change.turn));
      if (undone)
        fail(`an ${type} shows the change ${undone.seq}, which is undone`, output, undone);
      if (shows.length === 0 || history.faultsAround(output, LOSSES).length === 0) continue;
      saw(`an ${type} precedes a loss`);
      const sender = turn.send.turn;
      if (!isStored(turn.agent) && sender && isStored(sender.agent) && sender.change === undefined)
        saw("a plain agent shows what a read-only turn has told it");
    }
  },
};

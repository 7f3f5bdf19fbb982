// Rivet actors with the local engine.
import { actor, setup } from "rivetkit";
import { changeUnit, makeUnit } from "./unit.js";

function unitActor(kind) {
  return actor({
    createState: () => makeUnit(kind),
    actions: {
      async step(context) {
        const count = changeUnit(context.state);
        // By default Rivet answers first, and saves later.
        await context.saveState({ immediate: true });
        return count;
      },
    },
  });
}

setup({ use: { counter: unitActor("counter"), board: unitActor("board") } }).start();

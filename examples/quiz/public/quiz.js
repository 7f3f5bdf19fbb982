import { connectMesh } from "/mesh/client.js";

const $ = (selector) => document.querySelector(selector);
const showStatus = (text) => $("#status").replaceChildren(text);

const player = location.hash.slice(1) || `player-${crypto.randomUUID().slice(0, 4)}`;
const mesh = await connectMesh({ token: player });
const quiz = mesh.get("quiz", "main");

function show(heading, ...buttons) {
  $("h1").textContent = heading;
  $("#choices").replaceChildren(...buttons);
}

await mesh.subscribe("quiz", "main", {
  countdown() {
    show("Get ready…");
    showStatus("");
  },
  question({ round, text, choices, opensMs }) {
    const button = (textContent, choice) => {
      const onclick = () => quiz.answer(round, choice).then(showStatus, showStatus);
      return Object.assign(document.createElement("button"), { textContent, onclick });
    };
    show(text, ...choices.map(button));
    showStatus(
      `Shown ${Math.round(mesh.wallMs - opensMs)} ms after ${new Date(opensMs).toISOString()}`,
    );
  },
  winner: (name) => show(`${name} was first`),
});

$("#player").textContent = `You are ${player}`;
$("#next").onclick = () => quiz.next().catch(showStatus);
$("#next").disabled = false;

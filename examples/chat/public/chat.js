import { connectMesh } from "/mesh/client.js";

const $ = (selector) => document.querySelector(selector);
const report = (error) => $("#status").replaceChildren(error.message);
const showOnline = (names) => $("#online").replaceChildren(names.join(", "));

let mesh;
let room;
let subscription;
/** By number, because a line may come both as an event and in the history. */
const lines = new Map();

function showLines(...added) {
  for (const { number, user, text } of added)
    lines.set(
      number,
      Object.assign(document.createElement("div"), { textContent: `${user}: ${text}` }),
    );
  const numbers = [...lines.keys()].sort((a, b) => a - b);
  for (const number of numbers.splice(0, numbers.length - 100)) lines.delete(number);
  $("#lines").replaceChildren(...numbers.map((number) => lines.get(number)));
}

async function enterRoom() {
  const name = location.hash.slice(1) || "lobby";
  await subscription?.close();
  lines.clear();
  room = mesh.get("room", name);
  $("#room").textContent = name;
  const catchUp = async () => {
    const seen = await room.look();
    showLines(...seen.lines);
    showOnline(seen.online);
  };
  // Subscribe first, so that nothing falls between the history and the events.
  const handlers = { line: showLines, online: showOnline };
  subscription = await mesh.subscribe("room", name, handlers, { onGap: catchUp });
  await catchUp();
}

async function logIn({ user, password }) {
  await mesh?.close();
  const onStatus = (status) => $("#status").replaceChildren(status);
  mesh = await connectMesh({ token: `${user.value}:${password.value}`, onStatus });
  let entering = enterRoom();
  window.onhashchange = () => {
    entering = entering.then(enterRoom).catch(report);
  };
  await entering;
  $("#login").hidden = true;
  $("main").hidden = false;
}

$("#login").addEventListener("submit", (event) => {
  event.preventDefault();
  logIn(event.target.elements).catch(report);
});

$("#say").addEventListener("submit", (event) => {
  event.preventDefault();
  room.say(event.target.elements.text.value).catch(report);
  event.target.reset();
});

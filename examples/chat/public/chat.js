import { connectMesh } from "/mesh/client.js";

const $ = (selector) => document.querySelector(selector);
const report = (error) => $("#status").replaceChildren(error.message);
const lineOf = ({ user, text }) =>
  Object.assign(document.createElement("div"), { textContent: `${user}: ${text}` });

let mesh;
let room;
let opened = [];

async function enterRoom() {
  const name = location.hash.slice(1) || "lobby";
  for (const each of opened) await each.close();
  room = mesh.get("room", name);
  $("#room").textContent = name;
  const look = await mesh.watch("room", name).look();
  look.subscribe(({ lines, online }) => {
    $("#lines").replaceChildren(...lines.map(lineOf));
    $("#online").replaceChildren(online.join(", "));
  });
  // The room counts its subscribers as online.
  opened = [look, await mesh.subscribe("room", name, {})];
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

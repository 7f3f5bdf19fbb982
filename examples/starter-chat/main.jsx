// The page: the login, and the list of threads next to the open one.
import { connectMesh } from "mesh-30k/client";
import { StrictMode, useState, useSyncExternalStore } from "react";
import { createRoot } from "react-dom/client";
import { Chat } from "./chat.jsx";
import { MeshProvider, useAgent, useFind } from "./hooks.js";

const newId = () => crypto.getRandomValues(new Uint32Array(2)).join("");

function onHashChange(listener) {
  addEventListener("hashchange", listener);
  return () => removeEventListener("hashchange", listener);
}

function Login() {
  const [error, setError] = useState("");
  async function logIn(event) {
    event.preventDefault();
    const body = JSON.stringify(Object.fromEntries(new FormData(event.target)));
    const headers = { "content-type": "application/json" };
    const response = await fetch("/login", { method: "POST", headers, body });
    if (!response.ok) return setError(await response.text());
    localStorage.token = await response.text();
    location.reload();
  }
  return (
    <form id="login" onSubmit={logIn}>
      <h1>Chat</h1>
      <label>
        Name <input name="name" autoComplete="username" required />
      </label>
      <label>
        Password <input name="password" type="password" required />
      </label>
      <button type="submit" className="primary">
        Log in
      </button>
      <small>A new name creates an account.</small>
      {error && <p role="alert">{error}</p>}
    </form>
  );
}

async function logOut() {
  await fetch("/logout", { method: "POST", body: localStorage.token });
  localStorage.removeItem("token");
  location.reload();
}

function App({ owner }) {
  const open = `${owner}.${useSyncExternalStore(onHashChange, () => location.hash.slice(1))}`;
  const threads = useFind("thread", { owner }, { orderBy: "updatedMs", reverse: true });
  // On a phone, the list of threads takes the place of the chat.
  const [showsThreads, setShowsThreads] = useState(false);
  function newChat() {
    location.assign(`#${newId()}`);
    setShowsThreads(false);
  }
  return (
    <div id="app" className={showsThreads ? "shows-threads" : undefined}>
      <header>
        <button
          type="button"
          className="quiet"
          aria-label="Threads"
          aria-expanded={showsThreads}
          onClick={() => setShowsThreads(!showsThreads)}
        >
          ☰
        </button>
        <h1>{threads.value?.find(({ key }) => key === open)?.fields.title || "Chat"}</h1>
        {threads.status === "offline" && <small role="status">Reconnecting…</small>}
      </header>
      <nav>
        <button type="button" onClick={newChat}>
          New chat
        </button>
        <ul>
          {threads.value?.map(({ key, fields }) => (
            <ThreadLink
              key={key}
              threadKey={key}
              title={fields.title || "Untitled"}
              isOpen={key === open}
              onOpen={() => setShowsThreads(false)}
            />
          ))}
        </ul>
        <button type="button" className="quiet" onClick={logOut}>
          Log out {owner}
        </button>
      </nav>
      <Chat key={open} threadKey={open} />
    </div>
  );
}

function ThreadLink({ threadKey, title, isOpen, onOpen }) {
  const thread = useAgent("thread", threadKey);
  return (
    <li>
      <a
        href={`#${threadKey.slice(threadKey.indexOf(".") + 1)}`}
        aria-current={isOpen}
        onClick={onOpen}
      >
        {title}
      </a>
      <button
        type="button"
        className="quiet"
        aria-label={`Delete ${title}`}
        onClick={() => thread.remove()}
      >
        ×
      </button>
    </li>
  );
}

/** Undefined without a valid session. */
async function connect(token) {
  try {
    return token && (await connectMesh({ token }));
  } catch (error) {
    if (error.code === "MESH_UNAUTHENTICATED") return undefined;
    throw error;
  }
}

if (location.hash === "") location.replace(`#${newId()}`);
const client = await connect(localStorage.token);
createRoot(document.querySelector("#root")).render(
  <StrictMode>
    {client ? (
      <MeshProvider client={client}>
        <App owner={localStorage.token.split(".")[0]} />
      </MeshProvider>
    ) : (
      <Login />
    )}
  </StrictMode>,
);

import { chatHooks } from "mesh-30k/ai/react";
import { connectMesh } from "mesh-30k/client";
import { meshHooks } from "mesh-30k/react";
import { StrictMode, useState, useSyncExternalStore } from "react";
import { createRoot } from "react-dom/client";

/** @type {import("mesh-30k/react").MeshHooks<typeof import("./kinds.js")>} */
const hooks = meshHooks();
const { MeshProvider, useAgent, useFind } = hooks;
const { useChat } = chatHooks(hooks);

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
      <label>
        Name <input name="name" autoComplete="username" required />
      </label>
      <label>
        Password <input name="password" type="password" required />
      </label>
      <button type="submit">Log in</button>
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
  return (
    <>
      <nav>
        <button type="button" onClick={() => location.assign(`#${newId()}`)}>
          New chat
        </button>
        <ul>
          {threads.value?.map(({ key, fields }) => (
            <ThreadLink key={key} threadKey={key} title={fields.title} isOpen={key === open} />
          ))}
        </ul>
        <button type="button" onClick={logOut}>
          Log out {owner}
        </button>
        {threads.status === "offline" && <p role="status">Reconnecting…</p>}
      </nav>
      <Chat key={open} threadKey={open} />
    </>
  );
}

function ThreadLink({ threadKey, title, isOpen }) {
  const thread = useAgent("thread", threadKey);
  return (
    <li>
      <a href={`#${threadKey.slice(threadKey.indexOf(".") + 1)}`} aria-current={isOpen}>
        {title || "Untitled"}
      </a>
      <button type="button" aria-label={`Delete ${title}`} onClick={() => thread.remove()}>
        ×
      </button>
    </li>
  );
}

function Chat({ threadKey }) {
  const chat = useChat("thread", threadKey);
  const isBusy = chat.status === "submitted" || chat.status === "streaming";
  function send(event) {
    event.preventDefault();
    const { text, files } = event.target.elements;
    if (text.value.trim() === "" && files.files.length === 0) return;
    chat.sendMessage({ text: text.value, files: files.files });
    event.target.reset();
  }
  return (
    <main data-status={chat.status}>
      <div id="messages">
        <div>
          {chat.hasEarlier && (
            <button type="button" onClick={chat.loadEarlier}>
              Earlier messages
            </button>
          )}
          {chat.messages.map((message) => (
            <Message key={message.id} message={message} decide={chat.addToolApprovalResponse} />
          ))}
          {chat.status === "submitted" && <p>Thinking…</p>}
          {chat.error && <p role="alert">{chat.error.message}</p>}
        </div>
      </div>
      <form onSubmit={send}>
        <input name="text" aria-label="Message" placeholder="Say hello" autoComplete="off" />
        <input
          name="files"
          aria-label="Image"
          type="file"
          accept="image/png,image/jpeg,image/webp"
        />
        <button type="submit">Send</button>
        <button type="button" disabled={!isBusy} onClick={chat.stop}>
          Stop
        </button>
        <button
          type="button"
          disabled={isBusy || chat.messages.length === 0}
          onClick={() => chat.regenerate()}
        >
          Regenerate
        </button>
      </form>
    </main>
  );
}

const ENDINGS = {
  stopped: "Stopped",
  length: "Cut off at the limit on tokens",
  "content-filter": "Cut off by the provider's filter",
  error: "Failed",
};

function Message({ message: { role, parts, metadata }, decide }) {
  const ending = role === "assistant" && ENDINGS[metadata?.finishReason];
  return (
    <article className={role}>
      {parts.map((part, index) => (
        <Part key={index} part={part} decide={decide} />
      ))}
      {ending && <small>{ending}</small>}
    </article>
  );
}

function Part({ part, decide }) {
  if (part.type === "text") return <p>{part.text}</p>;
  if (part.type === "file") return <img src={part.url} alt={part.filename} />;
  if (!part.type.startsWith("tool-")) return null;
  const answer = (approved) => () => decide({ id: part.approval.id, approved });
  const outcome = part.state === "output-denied" ? "denied" : (part.errorText ?? part.output);
  return (
    <p className="tool">
      {part.type.slice("tool-".length)}({JSON.stringify(part.input)}){" "}
      {part.state === "approval-requested" ? (
        <>
          <button type="button" onClick={answer(true)}>
            Approve
          </button>{" "}
          <button type="button" onClick={answer(false)}>
            Deny
          </button>
        </>
      ) : (
        `→ ${JSON.stringify(outcome) ?? "…"}`
      )}
    </p>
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

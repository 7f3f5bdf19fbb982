import { connectMesh, type MeshClient } from "mesh-30k/client";
import { StrictMode, useActionState, useSyncExternalStore } from "react";
import { createRoot } from "react-dom/client";
import { Board } from "./board.tsx";
import { type Kinds, MeshProvider } from "./mesh.ts";

interface Session {
  user?: string;
  client?: MeshClient<Kinds>;
  problem?: string;
}

async function connect(token: string): Promise<Session> {
  const client = await connectMesh<Kinds>({ token });
  // Each tab has its own, so one browser can try several users.
  sessionStorage.setItem("token", token);
  return { user: token.split(":")[0], client };
}

async function logIn(_: Session, form: FormData): Promise<Session> {
  const response = await fetch("/login", {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(Object.fromEntries(form)),
  });
  const text = await response.text();
  return response.ok ? connect(text) : { problem: text };
}

function onHashChange(listener: () => void) {
  addEventListener("hashchange", listener);
  return () => removeEventListener("hashchange", listener);
}

function App({ restored }: { restored: Session }) {
  const [{ user, client, problem }, submit] = useActionState(logIn, restored);
  const owner = useSyncExternalStore(onHashChange, () => location.hash.slice(1));
  if (user !== undefined)
    return (
      <MeshProvider client={client}>
        <Board key={owner} owner={owner || user} user={user} />
      </MeshProvider>
    );
  return (
    <form className="panel" action={submit}>
      <h1>Log in</h1>
      <input name="name" aria-label="Name" placeholder="Name" required />
      <input
        name="password"
        aria-label="Password"
        placeholder="Password"
        type="password"
        required
      />
      <button type="submit">Continue</button>
      <p role="alert">{problem ?? "A new name gets an account and a board."}</p>
    </form>
  );
}

const token = sessionStorage.getItem("token");
const restored = token ? await connect(token).catch(() => ({})) : {};
createRoot(document.getElementById("root") as Element).render(
  <StrictMode>
    <App restored={restored} />
  </StrictMode>,
);

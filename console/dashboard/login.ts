/** The sign-in page, and the account button that shows the current user. */
import { ask } from "./ask-dialog.ts";
import { createCredential, hasAuthenticators, signWith, whyNot } from "./credentials.ts";
import {
  button,
  byId,
  type Content,
  chooser,
  element,
  errorNote,
  labelled,
  note,
  paragraph,
} from "./dom.ts";
import type { DashboardSession } from "./session.ts";

const ROLES = ["observe", "operate", "admin"];

/** Shows the sign-in or enrolment page instead of the dashboard. */
export function showEntrance(session: DashboardSession): void {
  const card = session.invitation === "" ? signInCard(session) : enrolCard(session);
  document.body.dataset.view = "entrance";
  byId("link").textContent = session.invitation === "" ? "not signed in" : "invited";
  document.querySelector("main")?.replaceChildren(card);
  card.querySelector<HTMLElement>("button, a.button, input")?.focus();
}

function signInCard(session: DashboardSession): HTMLElement {
  const { isEnrolled, hasBreakGlass } = session.login;
  const status = errorNote();
  const act = async (): Promise<unknown> =>
    session.ask("", { assertion: await signWith(await session.ask("/options")) });
  return entranceCard(
    "Sign in",
    paragraph(
      isEnrolled
        ? "Your security key, phone or computer signs you in, and checks that it is you."
        : "No operators are enrolled yet. Create an invitation with: mesh-30k operators invite NAME.",
    ),
    isEnrolled ? (elsewhere(session, "") ?? submit("Sign in", "primary", act, status)) : undefined,
    hasBreakGlass ? breakGlassForm(session, status, !isEnrolled) : undefined,
    status,
  );
}

function entranceCard(title: string, ...content: readonly Content[]): HTMLElement {
  const attributes = { class: "entrance", "aria-labelledby": "entrance-title" };
  return element("section", attributes, element("h2", { id: "entrance-title" }, title), ...content);
}

function enrolCard(session: DashboardSession): HTMLElement {
  const { invitation } = session;
  const status = errorNote();
  const act = async (): Promise<void> => {
    const credential = await createCredential(await session.ask("/enrol-options", { invitation }));
    await session.ask("/enrol", { invitation, credential });
  };
  return entranceCard(
    "Enrol an authenticator",
    paragraph(
      "A security key, a phone or this computer: anything that verifies you by fingerprint, face or PIN. " +
        "You will use it to sign in and to confirm destructive commands.",
    ),
    elsewhere(session, `#invitation=${invitation}`) ?? submit("Enrol", "primary", act, status),
    note("quiet", "The invitation is valid once, for 15 minutes."),
    status,
  );
}

/** WebAuthn is bound to a host name. Returns a link to that name, or an error, when it cannot work on this page. */
function elsewhere({ login }: DashboardSession, hash: string): HTMLElement | undefined {
  const { origin, name } = login;
  if (origin === null || name === null)
    return note("bad", "This mesh has no host name for authenticators: start it with --http-name.");
  if (location.hostname === name) {
    if (hasAuthenticators()) return undefined;
    return note("bad", "This browser does not support authenticators on this page.");
  }
  const link = element(
    "a",
    { class: "button primary", href: `${origin}/${hash}` },
    `Go to ${name}`,
  );
  const why = `Authenticators are registered for the host name ${name}; this page was opened as ${location.host}.`;
  return element("div", {}, note("quiet", why), link);
}

function breakGlassForm(
  session: DashboardSession,
  status: HTMLElement,
  isOpen: boolean,
): HTMLElement {
  const passphrase = element("input", {
    type: "password",
    autocomplete: "off",
    "aria-label": "passphrase",
  });
  const code = element("input", {
    type: "text",
    inputmode: "numeric",
    autocomplete: "one-time-code",
    maxlength: "6",
    "aria-label": "code",
  });
  const act = (): Promise<unknown> =>
    session.ask("/break-glass", { passphrase: passphrase.value, code: code.value });
  const go = submit("Break the glass", "danger", act, status);
  const form = element("form", {}, labelled("passphrase", passphrase), labelled("code", code), go);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    go.click();
  });
  return element(
    "details",
    isOpen ? { open: "" } : {},
    element("summary", {}, "No authenticator at hand?"),
    note("quiet", "Break-glass allows only read-only access and freeze."),
    form,
  );
}

/** A button that runs an action and then reloads the page, which picks up the new login. */
function submit(
  words: string,
  tone: string,
  act: () => Promise<unknown>,
  status: HTMLElement,
): HTMLButtonElement {
  const made = element("button", { type: "button", class: tone }, words);
  made.onclick = async () => {
    made.disabled = true;
    status.textContent = "";
    try {
      await act();
      location.reload();
    } catch (error) {
      status.textContent = whyNot(error);
      made.disabled = false;
      made.focus();
    }
  };
  return made;
}

function mayInvite(session: DashboardSession): boolean {
  return session.commandNamed("operators") !== undefined && session.may("operators", "admin");
}

/** Sets up the account button in the top bar. */
export function openAccount(session: DashboardSession): void {
  const account = byId<HTMLButtonElement>("account");
  const { session: own, isEnrolled } = session.login;
  const isFirst = own === null && !isEnrolled && mayInvite(session);
  account.hidden = own === null && !isEnrolled && !isFirst;
  if (own !== null) {
    account.textContent = own.who;
    account.title = `${own.who}, ${own.role}`;
    account.onclick = () => askAccount(session);
  } else if (isFirst) {
    account.textContent = "Operators…";
    account.onclick = () => askInvitation(session);
  } else {
    account.textContent = "Sign in";
    account.onclick = () => session.reloadToSignIn();
  }
}

function askAccount(session: DashboardSession): void {
  const { session: own, nowMs } = session.login;
  if (own === null) return;
  const invite = (): void => {
    byId<HTMLDialogElement>("dialog").close();
    askInvitation(session);
  };
  const minutes = Math.max(0, Math.round((own.untilMs - nowMs) / 60_000));
  ask({
    title: `Signed in as ${own.who}`,
    confirm: "Sign out",
    body: [
      paragraph(
        `Role: ${own.way === "break-glass" ? "read-only and freeze" : own.role}, by ${own.way}.`,
      ),
      note("quiet", `This session ends after ${minutes} more min of inactivity.`),
      mayInvite(session) ? button("Invite an operator…", invite, { id: "invite" }) : undefined,
    ],
    act: async () => {
      await session.logout();
      location.reload();
      return { text: "Signed out." };
    },
  });
}

/** Invites an operator. The first operator is the current user, who continues straight to enrolment. */
function askInvitation(session: DashboardSession): void {
  const isFirst = !session.login.isEnrolled;
  const name = element("input", {
    type: "text",
    "aria-label": "name",
    spellcheck: "false",
    autocapitalize: "none",
    value: isFirst ? "operator" : "",
  });
  const role = chooser(ROLES, { "aria-label": "role" });
  role.value = isFirst ? "admin" : "operate";
  const body: Content[] = [
    paragraph(
      isFirst
        ? "Enrol your own authenticator first. After that, the printed URL is read-only and you sign in to make changes."
        : "They enrol an authenticator with a link that is valid once, for 15 minutes.",
    ),
    labelled("name", name),
    labelled("role", role),
  ];
  ask({
    title: isFirst ? "Become the first operator" : "Invite an operator",
    confirm: isFirst ? "Continue" : "Invite",
    body,
    act: async () => {
      const args = { action: "invite", name: name.value.trim(), role: role.value };
      const { url, invitation } = await session.run<{ url: string | null; invitation: string }>(
        "operators",
        args,
      );
      if (url === null) return { text: `Invitation code: ${invitation}` };
      if (!isFirst) return { text: url };
      location.assign(url);
      // On the same origin only the hash changes, which does not reload the page.
      if (new URL(url).origin === location.origin) location.reload();
      return { text: "…" };
    },
  });
}

/** The confirmation dialog: shows what an action will do, and runs it when confirmed. */
import { byId, type Content, element, fill } from "./dom.ts";

/** The contents of a confirmation dialog. */
export interface Question {
  readonly title: string;
  readonly confirm: string;
  /** The button that changes nothing. Default "Cancel". */
  readonly dismiss?: string;
  /** True if the action cannot be undone, or stops the mesh. */
  readonly danger?: boolean;
  readonly body: readonly Content[];
  /** True if the page itself shows the result. The dialog then closes at once, and reopens on failure. */
  readonly isSeen?: boolean;
  /** Runs the action. The returned text replaces the question. */
  readonly act: () => Promise<string>;
}

/** Shows the dialog and runs the action on confirmation. Only one dialog is open at a time. */
export function ask(question: Question): void {
  const {
    title,
    confirm,
    dismiss = "Cancel",
    danger = false,
    isSeen = false,
    body,
    act,
  } = question;
  const dialog = byId<HTMLDialogElement>("dialog");
  const button = byId<HTMLButtonElement>("dialog-confirm");
  const cancel = byId("dialog-cancel");
  byId("dialog-title").textContent = title;
  byId("dialog-body").replaceChildren(...body.filter((part) => part !== undefined));
  button.textContent = confirm;
  button.className = danger ? "danger" : "primary";
  button.hidden = false;
  button.disabled = false;
  cancel.textContent = dismiss;
  button.onclick = async () => {
    button.disabled = true;
    if (isSeen) dialog.close();
    try {
      say(await act(), "mono");
      if (isSeen) return;
    } catch (error) {
      say((error as Error).message, "bad");
      if (isSeen && !dialog.open) dialog.showModal();
    }
    button.hidden = true;
    cancel.textContent = "Close";
    cancel.focus();
  };
  // Enter in a text field would submit the form, and its submit button is Cancel.
  byId("dialog-body").onkeydown = (event) => {
    if (event.key !== "Enter" || !(event.target instanceof HTMLInputElement)) return;
    event.preventDefault();
    button.focus();
  };
  dialog.showModal();
  // Focus Cancel, so that a stray key press cannot confirm.
  cancel.focus();
}

function say(message: string, tone: string): void {
  fill(byId("dialog-body"), element("p", { class: tone, role: "status" }, message));
}

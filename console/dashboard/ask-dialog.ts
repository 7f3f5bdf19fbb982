/** The confirmation dialog: shows what an action will do, runs it when confirmed, and shows its outcome. */
import { byId, type Content, element, errorNote, note } from "./dom.ts";

/** What an action has done. */
export interface Outcome {
  readonly text: string;
  /** Replaces the question's title, if that does not say what was acted on. */
  readonly title?: string;
  /** It has run, but has not achieved its goal. */
  readonly isFailed?: boolean;
}

/** The contents of a confirmation dialog. */
export interface Question {
  readonly title: string;
  readonly confirm: string;
  /** The button that changes nothing. Default "Cancel". */
  readonly dismiss?: string;
  /** True if the action cannot be undone, or stops the mesh. */
  readonly danger?: boolean;
  readonly body: readonly Content[];
  /** Throws if the fields are not filled in correctly. The dialog then stays as it is, with the error. */
  readonly check?: () => void;
  /** True if the page shows the action's progress. The dialog then closes until the action has ended. */
  readonly isSeen?: boolean;
  /** Runs the action. Its outcome replaces the question. After an error, the question stays with what was entered. */
  readonly act: () => Promise<Outcome>;
}

/** The question in the dialog, or the last one if that is closed. */
let current: Question | undefined;
/** Shows the outcomes that have arrived while the dialog had another question, oldest first. */
const waiting: (() => void)[] = [];
/** The dialog is closing because its action has begun. Another outcome would now be taken for that action's. */
let isClosingToRun = false;

/** Shows the dialog and runs the action on confirmation. An outcome is shown only under its own question's title. */
export function ask(question: Question): void {
  const dialog = byId<HTMLDialogElement>("dialog");
  dialog.onclose = () => {
    if (!dialog.open && !isClosingToRun) waiting.shift()?.();
    isClosingToRun = false;
  };
  // Enter in a text field would submit the form, and its submit button is Cancel.
  byId("dialog-body").onkeydown = (event) => {
    if (event.key !== "Enter" || !(event.target instanceof HTMLInputElement)) return;
    event.preventDefault();
    byId("dialog-confirm").focus();
  };
  showQuestion(question);
}

function showQuestion(question: Question, remark?: HTMLElement): void {
  const confirm = byId<HTMLButtonElement>("dialog-confirm");
  confirm.textContent = question.confirm;
  confirm.className = question.danger ? "danger" : "primary";
  confirm.hidden = false;
  confirm.onclick = () => run(question);
  show(question, [...question.body, remark], question.dismiss ?? "Cancel");
  remark?.scrollIntoView({ block: "nearest" });
}

async function run(question: Question): Promise<void> {
  const dialog = byId<HTMLDialogElement>("dialog");
  let showEnd: () => void;
  try {
    question.check?.();
    if (question.isSeen) {
      isClosingToRun = true;
      dialog.close();
    } else showWithoutChoice(question, note("quiet", "Running… It continues if you close this."));
    const { text, title = question.title, isFailed = false } = await question.act();
    const attributes = { class: isFailed ? "outcome bad" : "outcome", role: "status", tabindex: 0 };
    showEnd = () => showWithoutChoice({ ...question, title }, element("pre", attributes, text));
  } catch (error) {
    showEnd = () => showQuestion(question, errorNote((error as Error).message));
  }
  if (dialog.open && current !== question) waiting.push(showEnd);
  else showEnd();
}

function showWithoutChoice(question: Question, content: HTMLElement): void {
  byId("dialog-confirm").hidden = true;
  show(question, [content], "Close");
}

function show(question: Question, content: readonly Content[], dismiss: string): void {
  const dialog = byId<HTMLDialogElement>("dialog");
  current = question;
  byId("dialog-title").textContent = question.title;
  byId("dialog-body").replaceChildren(...content.filter((part) => part !== undefined));
  byId("dialog-cancel").textContent = dismiss;
  if (!dialog.open) dialog.showModal();
  // Focus Cancel, so that a stray key press cannot confirm.
  byId("dialog-cancel").focus({ preventScroll: true });
}

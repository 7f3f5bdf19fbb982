// The call of a tool: its input, then its result or the request for approval.

const STATUSES = {
  "input-streaming": "Preparing",
  "input-available": "Running",
  "approval-requested": "Needs your approval",
  "approval-responded": "Answered",
  "output-available": "Done",
  "output-error": "Failed",
  "output-denied": "Denied",
};

export function ToolCard({ part, decide }) {
  const name = part.type === "dynamic-tool" ? part.toolName : part.type.slice("tool-".length);
  const state = shownState(part);
  const result = part.errorText ?? contentOf(part.output);
  const answer = (approved) => () => decide({ id: part.approval.id, approved });
  return (
    <section className="tool" data-state={state} aria-label={`Tool ${name}`}>
      <h3>
        {name} <small>{STATUSES[state]}</small>
      </h3>
      <Fields value={part.input} />
      {result !== undefined && (
        <div className="result">
          <Fields value={result} />
        </div>
      )}
      {state === "approval-requested" && (
        <footer>
          <button type="button" className="primary" onClick={answer(true)}>
            Approve
          </button>
          <button type="button" onClick={answer(false)}>
            Deny
          </button>
        </footer>
      )}
    </section>
  );
}

function shownState({ state, output, preliminary }) {
  // An MCP server reports a failure as a result.
  if (output?.isError === true) return "output-error";
  return preliminary ? "input-available" : state;
}

/** The result of an MCP tool is a list of blocks, of which only text is shown. Other results stay as they are. */
function contentOf(output) {
  const blocks = output?.content;
  const isMcp = Array.isArray(blocks) && blocks.every((block) => typeof block?.type === "string");
  if (!isMcp) return output;
  if (blocks.length === 0) return output.structuredContent;
  return blocks.map(({ type, text }) => (type === "text" ? text : `[${type}]`)).join("\n");
}

/** An object as a list of its fields, and anything else as text. */
function Fields({ value }) {
  if (value === undefined) return null;
  if (typeof value !== "object" || value === null || Array.isArray(value))
    return <p>{textOf(value)}</p>;
  return (
    <dl>
      {Object.entries(value).map(([name, field]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{textOf(field)}</dd>
        </div>
      ))}
    </dl>
  );
}

const textOf = (value) => (typeof value === "string" ? value : JSON.stringify(value, null, 2));

// A message and its parts. They are memoized, so that a token renders only the part that it extends.
import { memo, useDeferredValue } from "react";
import ReactMarkdown from "react-markdown";
import remarkGfm from "remark-gfm";
import { ToolCard } from "./tool-card.jsx";

const ENDINGS = {
  stopped: "Stopped",
  length: "Cut off at the limit on tokens",
  "content-filter": "Cut off by the provider's filter",
  error: "Failed",
};

export const Message = memo(function Message({ message: { role, parts, metadata }, decide }) {
  const ending = role === "assistant" && ENDINGS[metadata?.finishReason];
  return (
    <article className={role}>
      {parts.map((part, index) => (
        <Part key={index} part={part} isUsers={role === "user"} decide={decide} />
      ))}
      {ending && <small>{ending}</small>}
    </article>
  );
});

const Part = memo(function Part({ part, isUsers, decide }) {
  if (part.type === "text") return isUsers ? <p>{part.text}</p> : <Markdown text={part.text} />;
  if (part.type === "reasoning") return <Reasoning part={part} />;
  if (part.type === "file") return <Attachment part={part} />;
  // The tools of an MCP server are dynamic.
  if (part.type === "dynamic-tool" || part.type.startsWith("tool-"))
    return <ToolCard part={part} decide={decide} />;
  return null;
});

function Reasoning({ part: { text, state } }) {
  // Some providers send their reasoning only in encrypted form.
  if (text.trim() === "") return null;
  return (
    <details className="reasoning" open={state === "streaming"}>
      <summary>Reasoning</summary>
      <Markdown text={text} />
    </details>
  );
}

function Attachment({ part: { url, mediaType, filename } }) {
  if (url.startsWith("data:image/")) return <img src={url} alt={filename ?? "Attachment"} />;
  return <small>[File: {filename ?? mediaType}]</small>;
}

// A model repeats what web pages and tools tell it, so its text is not trusted. react-markdown shows raw HTML as text.
const ELEMENTS = {
  // Loading an image would send its URL, and any secret in it, to another server without a click.
  img: ({ alt }) => <small>[Image{alt && `: ${alt}`}]</small>,
  // A link within this page, such as a footnote's, would open another thread.
  a: ({ href, children }) =>
    /^(https?|mailto):/i.test(href) ? (
      <a href={href} target="_blank" rel="noreferrer">
        {children}
      </a>
    ) : (
      children
    ),
};

// Each token parses the whole text again. Deferring that lets a slow device skip renders, and still handle a click on Stop.
function Markdown({ text }) {
  return <ParsedMarkdown text={useDeferredValue(text)} />;
}

const ParsedMarkdown = memo(function ParsedMarkdown({ text }) {
  return (
    <div className="markdown">
      <ReactMarkdown remarkPlugins={[remarkGfm]} components={ELEMENTS}>
        {text}
      </ReactMarkdown>
    </div>
  );
});

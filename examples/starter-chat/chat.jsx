// One thread: its messages, and the form that sends the next one.
import { useState } from "react";
import { useChat } from "./hooks.js";
import { Message } from "./message.jsx";

export function Chat({ threadKey }) {
  const chat = useChat("thread", threadKey);
  const isBusy = chat.status === "submitted" || chat.status === "streaming";
  const isEmpty = chat.messages.length === 0;
  return (
    <main data-status={chat.status}>
      <div id="messages">
        {isEmpty && !chat.isLoading && <h2 id="greeting">How can I help?</h2>}
        <div>
          {chat.hasEarlier && (
            <button type="button" className="quiet" onClick={chat.loadEarlier}>
              Earlier messages
            </button>
          )}
          {chat.messages.map((message) => (
            <Message key={message.id} message={message} decide={chat.addToolApprovalResponse} />
          ))}
          {chat.status === "submitted" && <p role="status">Thinking…</p>}
          {chat.error && <p role="alert">{chat.error.message}</p>}
          {!isBusy && !isEmpty && (
            <button type="button" className="quiet" onClick={() => chat.regenerate()}>
              Regenerate
            </button>
          )}
        </div>
      </div>
      <Composer isBusy={isBusy} send={chat.sendMessage} stop={chat.stop} />
    </main>
  );
}

function Composer({ isBusy, send, stop }) {
  const [text, setText] = useState("");
  const [image, setImage] = useState();
  const isEmpty = text.trim() === "" && image === undefined;
  function submit(event) {
    event.preventDefault();
    if (isEmpty) return;
    send({ text, files: image && [image] });
    setText("");
    setImage(undefined);
  }
  function onKeyDown(event) {
    // Enter also confirms a word of an input method, and a phone has no other key for a new line.
    const isTyping = event.nativeEvent.isComposing || matchMedia("(pointer: coarse)").matches;
    if (event.key === "Enter" && !event.shiftKey && !isTyping) submit(event);
  }
  function attach({ target }) {
    setImage(target.files[0]);
    // Otherwise the same file could not be chosen again.
    target.value = "";
  }
  return (
    <form id="composer" onSubmit={submit}>
      <textarea
        aria-label="Message"
        placeholder="Write a message"
        value={text}
        onChange={({ target }) => setText(target.value)}
        onKeyDown={onKeyDown}
      />
      <div>
        {image ? (
          <button
            type="button"
            className="attachment"
            aria-label={`Remove ${image.name}`}
            onClick={() => setImage(undefined)}
          >
            × {image.name}
          </button>
        ) : (
          <label className="attachment">
            + Image
            <input type="file" accept="image/png,image/jpeg,image/webp" onChange={attach} />
          </label>
        )}
        {isBusy && (
          <button type="button" onClick={stop}>
            Stop
          </button>
        )}
        <button type="submit" className="primary" disabled={isEmpty}>
          Send
        </button>
      </div>
    </form>
  );
}

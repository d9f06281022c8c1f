// The page is an ordinary `useChat` app: it knows nothing of engram, except whether a turn is saved.
import { useChat } from "@ai-sdk/react";
import { DefaultChatTransport, isToolUIPart, lastAssistantMessageIsCompleteWithApprovalResponses, type UIMessage } from "ai";
import { type SyntheticEvent, useEffect, useState } from "react";
import { createRoot } from "react-dom/client";

const query = new URLSearchParams(location.search);
const user = query.get("user")?.trim() || "ann";
const isNew = !query.get("chat");
const id = query.get("chat") || crypto.randomUUID();
const withUser = (path: string, more = {}) => `${path}?${new URLSearchParams({ user, ...more })}`;
const timeZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
const transport = new DefaultChatTransport({ api: withUser("/api/chat"), body: { timeZone } });

async function post(path: string) {
  const response = await fetch(withUser(path), { method: "POST", body: JSON.stringify({ id }) });
  if (!response.ok) throw new Error(await response.text());
  return await response.json();
}

function Chats({ isReady }: { isReady: boolean }) {
  const [chats, setChats] = useState<{ id: string; title?: string }[]>([]);
  useEffect(() => void post("/api/chats").then(setChats, console.error), [isReady]);
  return (
    <nav>
      <form>
        <label>
          User <input name="user" defaultValue={user} required />
        </label>
        <button type="submit">New chat</button>
      </form>
      {chats.map((chat) => (
        <a key={chat.id} href={withUser("/", { chat: chat.id })} aria-current={chat.id === id}>{chat.title ?? "Untitled"}</a>
      ))}
    </nav>
  );
}

function Chat({ stored }: { stored: UIMessage[] }) {
  const chat = useChat({
    id,
    messages: stored,
    transport,
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
  });
  const [draft, setDraft] = useState<{ text: string; messageId?: string }>({ text: "" });
  const isReady = chat.status === "ready" || chat.status === "error";
  useEffect(() => void scrollTo(0, document.body.scrollHeight), [chat.messages, chat.status]);

  function send(event: SyntheticEvent) {
    event.preventDefault();
    if (!isReady || !draft.text.trim()) return;
    const isEdit = chat.messages.some((message) => message.id === draft.messageId); // a regeneration may have removed it
    chat.sendMessage(isEdit ? draft : { text: draft.text });
    setDraft({ text: "" });
  }

  function showPart(part: UIMessage["parts"][number], key: number, isLast: boolean) {
    if (part.type === "text") return <p key={key}>{part.text.trim()}</p>;
    if (!isToolUIPart(part)) return null;
    const decide = (approved: boolean) => chat.addToolApprovalResponse({ id: part.approval!.id, approved });
    return (
      <p key={key} className="tool">
        Pin {JSON.stringify(part.input)}: {part.state === "approval-requested" && isLast
          ? (
            <>
              <button type="button" onClick={() => decide(true)}>Approve</button>{" "}
              <button type="button" onClick={() => decide(false)}>Deny</button>
            </>
          )
          : part.state === "output-available"
          ? "done"
          : "not done"}
      </p>
    );
  }

  function showAction({ id: messageId, role, parts }: UIMessage) {
    const text = parts.map((part) => part.type === "text" ? part.text : "").join("");
    return role === "user"
      ? <button type="button" onClick={() => setDraft({ text, messageId })}>Edit</button>
      : <button type="button" onClick={() => chat.regenerate({ messageId })}>Regenerate</button>;
  }

  return (
    <>
      <Chats isReady={isReady} />
      <main aria-busy={!isReady}>
        {chat.messages.map((message) => (
          <article key={message.id} className={message.role}>
            {message.parts.map((part, key) => showPart(part, key, message === chat.messages.at(-1)))}
            {isReady && showAction(message)}
          </article>
        ))}
        {(chat.messages.findLast(({ role }) => role === "assistant")?.metadata as { isUnsaved?: boolean })?.isUnsaved && (
          <p role="status">The memory cannot be reached, so your last turns are not saved yet.</p>
        )}
        {chat.error && (
          <p role="alert">
            {chat.error.message} <button type="button" onClick={() => chat.regenerate()}>Retry</button>
          </p>
        )}
        <form onSubmit={send}>
          <input
            aria-label="Message"
            value={draft.text}
            onChange={({ target }) => setDraft({ ...draft, text: target.value })}
            required
            autoFocus
          />
          {draft.messageId && <button type="button" onClick={() => setDraft({ text: "" })}>Cancel</button>}
          {isReady
            ? <button key="send" type="submit">{draft.messageId ? "Replace" : "Send"}</button>
            : <button key="stop" type="button" onClick={chat.stop}>Stop</button>}
        </form>
      </main>
    </>
  );
}

const root = createRoot(document.getElementById("root")!);
history.replaceState(null, "", withUser("/", { chat: id }));
(isNew ? Promise.resolve([]) : post("/api/messages")).then(
  (stored) => root.render(<Chat stored={stored} />),
  (error) =>
    root.render(
      <p role="alert">
        {error.message} <a href={withUser("/")}>New chat</a>
      </p>,
    ),
);

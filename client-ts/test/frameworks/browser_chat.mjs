// What `useChat` runs in a browser, with the SDK's own transport, and a route as the manual has it.
import { AbstractChat, convertToModelMessages, DefaultChatTransport, streamText } from "ai";

export class BrowserChat extends AbstractChat {
  /**
   * `configure` returns the arguments of `streamText` for a request's body, and `consumesStream` if the route reads on after the
   * browser has left. `options` are those of `useChat`.
   */
  constructor(configure, { messages = [], ...options } = {}) {
    async function fetch(_url, { body, signal }) {
      const chatRequest = JSON.parse(body);
      const messages = await convertToModelMessages(chatRequest.messages);
      const { consumesStream, ...settings } = configure(chatRequest);
      const result = streamText({ messages, abortSignal: signal, ...settings });
      if (consumesStream) result.consumeStream();
      return result.toUIMessageStreamResponse();
    }
    const state = {
      status: "ready",
      messages,
      snapshot: structuredClone,
      pushMessage: (message) => state.messages = [...state.messages, structuredClone(message)],
      popMessage: () => state.messages = state.messages.slice(0, -1),
      replaceMessage: (position, message) => state.messages = state.messages.with(position, structuredClone(message)),
    };
    super({ ...options, state, transport: new DefaultChatTransport({ fetch }) });
  }
}

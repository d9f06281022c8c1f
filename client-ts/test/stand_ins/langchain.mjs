// A stand-in for `@langchain/core`, with as much of its behaviour as the tests need. The tests also pass with the sources of 1.2.5.

/** `toDict` has the fields that the constructor got, in snake case; the constructor does not read `content_blocks`. */
const messageClass = (type) =>
  class {
    #names;

    constructor(given) {
      const { contentBlocks, ...fields } = typeof given === "string" ? { content: given } : given;
      Object.assign(this, { response_metadata: {} }, fields, { type, content: fields.content ?? contentBlocks ?? [] });
      if (contentBlocks) this.response_metadata = { output_version: "v1", ...this.response_metadata };
      this.#names = [...Object.keys(fields), "response_metadata", ...(contentBlocks ? ["content_blocks"] : [])];
    }

    get text() {
      return typeof this.content === "string" ? this.content : this.content.map((part) => part.text ?? "").join("");
    }

    toDict() {
      const data = this.#names.map((name) => [name, name === "content_blocks" ? this.content : this[name]]);
      return { type, data: Object.fromEntries(data) };
    }
  };

const CLASSES = { human: messageClass("human"), ai: messageClass("ai"), tool: messageClass("tool") };

export const { human: HumanMessage, ai: AIMessage, tool: ToolMessage } = CLASSES;

export const mapStoredMessagesToChatMessages = (stored) => stored.map(({ type, data }) => new CLASSES[type](data));

export class BaseListChatMessageHistory {
  addUserMessage(text) {
    return this.addMessage(new HumanMessage(text));
  }
}

export const RunnableLambda = { from: (invoke) => ({ invoke }) };

export class RunnableWithMessageHistory {
  constructor({ runnable, getMessageHistory }) {
    this.invoke = async (input, { configurable }) => {
      const history = await getMessageHistory(configurable.sessionId);
      const output = await runnable.invoke([...await history.getMessages(), ...input]);
      await history.addMessages([...input, output]);
      return output;
    };
  }
}

// Serves the page and the routes of chat.ts on this machine. In your app, a web framework does this.
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer, type IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { build } from "esbuild";
import { answer, describeError, engram, listChats, listMessages, model } from "./chat.ts";

const ROUTES = new Map([["/api/chat", answer], ["/api/messages", listMessages], ["/api/chats", listChats]]);
const port = Number(process.env.PORT || 3100);

if (!process.env.OPENAI_API_KEY && !process.env.ANTHROPIC_API_KEY) {
  exit(
    "The web chat needs a model. Set OPENAI_API_KEY or ANTHROPIC_API_KEY, and start it again.\n" +
      "For a local server with OpenAI's Responses API, set OPENAI_API_KEY=none, OPENAI_BASE_URL and MODEL.",
  );
}
await engram.user("ann").sessions({ timeoutMs: 5000 }).page().catch((error) => {
  exit(`The web chat needs a node: run \`make serve\` in another terminal, or set ENGRAM_URL.\n${error.message}`);
});

const page = await readFile(`${import.meta.dirname}/index.html`, "utf8");
const bundle = await build({ entryPoints: [`${import.meta.dirname}/page.tsx`], bundle: true, minify: true, write: false });

const server = createServer(async (incoming, outgoing) => {
  const closed = new AbortController();
  outgoing.on("close", () => closed.abort());
  const response = await respond(incoming, closed.signal).catch((error) => new Response(describeError(error), { status: 400 }));
  outgoing.writeHead(response.status, Object.fromEntries(response.headers));
  await pipeline(Readable.from(response.body ?? []), outgoing).catch(() => {}); // the user has stopped it
});
await once(server.listen(port, "127.0.0.1"), "listening").catch((error) => exit(`${error.message}. Set PORT to a free one.`));
console.log(`Chat with ${model.modelId} at http://127.0.0.1:${port}`);

async function respond(incoming: IncomingMessage, signal: AbortSignal): Promise<Response> {
  const url = new URL(incoming.url!, `http://${incoming.headers.host}`);
  // Another site must not spend your key, or read the chats.
  if (!["127.0.0.1", "localhost"].includes(url.hostname) || (incoming.headers.origin ?? url.origin) !== url.origin) {
    return new Response("Only this machine's own page may ask.", { status: 403 });
  }
  if (url.pathname === "/") return new Response(page, { headers: { "Content-Type": "text/html; charset=utf-8" } });
  if (url.pathname === "/page.js") {
    return new Response(bundle.outputFiles[0].text, { headers: { "Content-Type": "text/javascript" } });
  }
  const route = ROUTES.get(url.pathname);
  if (!route || incoming.method !== "POST") return new Response("Not found.", { status: 404 });
  const user = engram.user(url.searchParams.get("user") ?? ""); // your app takes it from its login, never from the page
  return await route(new Request(url, { method: "POST", body: await text(incoming), signal }), user);
}

function exit(message: string): never {
  console.error(message);
  process.exit(2);
}

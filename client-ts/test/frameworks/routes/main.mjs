// Asks questions on one route to a model, and prints the answers. tests/client/typescript/test_routes.py gives its argument.
import { Engram } from "engram-js";

const app = JSON.parse(process.argv[2]);
if (app.options.on_error) app.options.onError = () => {};
delete app.options.on_error;
const { connect } = await import(`./${app.program}.mjs`);
const ask = await connect({
  ...app,
  chat: new Engram(app.options.onError && { log() {} }).user(app.sessionId).session(app.sessionId),
});
const answers = [];
for (const question of app.questions) answers.push(await ask(question));
console.log(JSON.stringify(answers));

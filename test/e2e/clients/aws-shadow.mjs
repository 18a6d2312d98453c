// Firmware that was written for AWS IoT, with AWS's SDK as it is. Only the host and the trusted CA differ.
import aws from "aws-iot-device-sdk";
import { createInterface } from "node:readline";
import { Queue, call, event, params, report } from "./lib.mjs";

const thing = params.thing;
const shadow = aws.thingShadow({
  host: "localhost", port: params.at ?? params.port, ALPNProtocols: params.alpn, clientId: thing,
  caPath: params.ca, certPath: params.cert, keyPath: params.key,
}, { operationTimeout: 60_000 });
const statuses = new Queue(), deltas = new Queue(), foreign = new Queue(), lines = new Queue();
shadow.on("status", (_, status, token, document) => statuses.push({ status, document }));
shadow.on("delta", (_, document) => deltas.push(document));
shadow.on("foreignStateChange", (_, operation, document) => foreign.push({ operation, document }));
shadow.on("error", (error) => console.log(`connection: ${error}`));
createInterface({ input: process.stdin }).on("line", (line) => lines.push(line));

async function ask(operation, state) {
  if (shadow[operation](thing, state && { state }) === null) throw new Error(`${operation} was not sent`);
  const { status, document } = await statuses.next(operation);
  return [status, document.code ?? document.version, document.state ?? null];
}

// A device may be sent the same difference twice.
async function delta(version) {
  for (;;) {
    const document = await deltas.next("a delta");
    if (document.version >= version) return [document.version, document.state];
  }
}

async function foreignChange() {
  const { operation, document } = await foreign.next("a foreign change");
  return [operation, document.version, document.state ?? null];
}

await event(shadow, "connect");
await call("register", (done) => shadow.register(thing, { qos: params.qos, persistentSubscribe: true }, done));
report("no shadow", await ask("get"));
report("created", await ask("update", { reported: { interval: 10 } }));
report("delta", await delta(2));
report("foreign", await foreignChange());
report("applied", await ask("update", { reported: { interval: 30 } }));
report("deleted by a person", await foreignChange());
report("created again", await ask("update", { reported: { interval: 30 } }));
report("default", await delta(6));
await foreignChange();

// The test ends the connection, and the SDK connects and subscribes again by itself.
const back = event(shadow, "connect");
report("ready", true);
await back;
report("reconnected", true);
report("after reconnecting", await delta(7));
await lines.next("the test");
report("got", await ask("get"));
report("deleted", await ask("delete"));
process.exit(0);

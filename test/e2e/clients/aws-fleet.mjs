// A thing and its backend, with AWS's first SDK as it is. It has no class for named shadows, so those use their topics.
import aws from "aws-iot-device-sdk";
import assert from "node:assert/strict";
import { Queue, call, event, params, report } from "./lib.mjs";

const { thing } = params;
const server = { host: "localhost", port: params.port, caPath: params.ca };
let interruptions = 0;

async function connected(client) {
  const queues = {};
  const queue = (topic) => (queues[topic] ??= new Queue());
  client.on("message", (topic, payload) => queue(topic).push(JSON.parse(payload)));
  client.on("close", () => interruptions++);
  await event(client, "connect");
  return {
    next: (topic) => queue(topic).next(topic),
    subscribe: (topic) => call(topic, (done) => client.subscribe(topic, { qos: 1 }, done)),
    publish: (topic, value) => call(topic, (done) => client.publish(topic, JSON.stringify(value), { qos: 1 }, done)),
  };
}

const firmware = aws.jobs({ ...server, clientId: thing, certPath: params.cert, keyPath: params.key });
const device = await connected(firmware);
const jobs = new Queue();
firmware.subscribeToJobs(thing, (error, job) => jobs.push(error ?? job));
firmware.startJobNotifications(thing, assert.ifError);
const first = await jobs.next("the first job");
await call("progress", (done) => first.inProgress({ step: "flash" }, done));
await call("success", (done) => first.succeeded(done));
const second = await jobs.next("the second job");
await call("failure", (done) => second.failed({ reason: "busy" }, done));
report("jobs", [first.operation, second.operation]);

// Without a certificate, this SDK connects only over WebSocket.
const backend = await connected(aws.device({ ...server, ...params.backend, protocol: "wss-custom-auth", customAuthHeaders: {}, region: "any" }));
const update = `$aws/things/${thing}/shadow/name/motor/update`;
await device.subscribe(`${update}/delta`);
await backend.subscribe(`${update}/documents`);
await backend.publish(update, { state: { desired: { rpm: 900 } } });
const { state } = await device.next(`${update}/delta`);
report("delta", state);
await device.publish(update, { state: { reported: state } });
await backend.next(`${update}/documents`);
report("documents", (await backend.next(`${update}/documents`)).current.state);

// A refusal must not end the connection: https://github.com/aws/aws-iot-device-sdk-js/issues/191
const create = "$aws/certificates/create/json";
assert.equal((await device.subscribe(`${create}/accepted`))[0].qos, 128);
await device.publish(create, {});
assert.equal((await device.next(`${create}/rejected`)).statusCode, 403);

await device.publish(`$aws/rules/store/dt/${thing}`, { kwh: 1.5 });
report("interruptions", interruptions);
process.exit(0);

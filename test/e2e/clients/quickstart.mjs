// A device of the Watson IoT Platform's SDK in the organisation quickstart, an
// application that looks at it, and an organisation with a device of the same name.
import fs from "node:fs";
import { createRequire } from "node:module";
import mqtt from "mqtt";
import { call, event, params, report, within } from "./lib.mjs";

const sdk = createRequire(import.meta.url)("@wiotp/sdk");
const topic = "iot-2/type/sensor/id/one/evt/status/fmt/json";

async function connect(options) {
  const c = mqtt.connect(`mqtts://localhost:${params.port}`, { ca: fs.readFileSync(params.ca), protocolVersion: 4, reconnectPeriod: 0, ...options });
  c.seen = [];
  c.on("message", (name, payload) => c.seen.push([name, payload.toString()]));
  try {
    await within(new Promise((yes, no) => { c.once("connect", yes); c.once("error", no); }), "connect");
  } catch (error) {
    c.end(true);
    throw error;
  }
  return c;
}

const publish = (c, name, payload) => call("publish", (cb) => c.publish(name, payload, { qos: 1 }, cb));
const end = (c) => call("end", (cb) => c.end(false, {}, cb));

const app = await connect({ clientId: "a:quickstart:viewer", username: "x" });
const granted = [];
app.on("packetreceive", (p) => { if (p.cmd === "suback") granted.push(...p.granted); });
for (const filter of [topic, "iot-2/type/+/id/+/evt/+/fmt/+", "#"]) {
  await new Promise((done) => app.subscribe(filter, { qos: 0 }, done));
}
report("granted", granted);
const other = await connect(params.app);
await call("subscribe", (cb) => other.subscribe("iot-2/type/+/id/+/evt/+/fmt/+", { qos: 1 }, cb));

const device = new sdk.DeviceClient(new sdk.DeviceConfig({ orgId: "quickstart", typeId: "sensor", deviceId: "one" }, null,
  { domain: "localhost", logLevel: "silent", mqtt: { port: 8883, transport: "tcp" } }));
const ready = event(device, "connect");
device.connect();
await ready;
const arrived = event(app, "message");
await call("publishEvent", (cb) => device.publishEvent("status", "json", { d: { try: 1 } }, 0, cb));
await arrived;

const real = await connect(params.device);
const heard = event(other, "message");
await publish(real, "iot-2/evt/status/fmt/json", "real");
await heard;
// What comes for an application comes before the answer to its next request.
await new Promise((done) => app.unsubscribe("x", done));
report("application saw", app.seen);
report("others saw", other.seen);

const will = { topic: "iot-2/evt/last/fmt/json", payload: "gone", qos: 1, retain: false };
report("with a will", await connect({ clientId: "d:quickstart:sensor:two", will }).then(() => "let in", () => "refused"));
for (const c of [app, other, real, device.mqtt]) await end(c);

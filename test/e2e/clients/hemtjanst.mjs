// A household of version 0, with the library of Hemtjänst's makers: a bridge with a lamp
// and an outlet, somebody who watches and gives orders, and a neighbour's device that
// speaks for others.
import fs from "node:fs";
import { randomUUID } from "node:crypto";
import hemtjanst from "hemtjanst";
import mqtt from "mqtt";
import { event, params, Queue, report } from "./lib.mjs";

async function connect(account, will) {
  const c = mqtt.connect(`mqtts://localhost:${params.port}`, {
    ...account, clientId: undefined, protocolVersion: params.version, ca: fs.readFileSync(params.ca), reconnectPeriod: 0, will,
  });
  const failed = new Promise((_, no) => c.once("error", no));
  await Promise.race([event(c, "connect"), failed]);
  c.on("error", () => {});
  return c;
}

// bridge connects as the library's users do: with an id that it makes up, as its will.
async function bridge(id) {
  const c = await connect(params.bridge, { topic: "leave", payload: Buffer.from(id), qos: 1, retain: false });
  const client = new hemtjanst.Client(c);
  for (const [topic, type] of [["light/hall", "lightbulb"], ["outlet/1", "outlet"]]) {
    const d = new hemtjanst.Device(topic, { name: topic, type, lastWillID: id, feature: { on: {} } });
    client.AddDevice(d);
    d.onSet("on", (device, feature, value) => device.update(feature, value));
  }
  await c.subscribeAsync("discover", { qos: 1 }); // the server has the subscriptions before this one, too
  return c;
}

// home is a server of the library, and queues of what it learns.
async function home() {
  const c = await connect(params.phone);
  const h = { c, devices: new Queue(), states: new Queue(), left: new Queue() };
  c.on("message", (topic, payload) => topic === "leave" && h.left.push(payload.toString()));
  await c.subscribeAsync("leave", { qos: 1 });
  h.server = new hemtjanst.Server(c);
  h.server.on("device", (d) => {
    for (const feature of Object.keys(d.getFeatures())) d.onUpdate(feature, (device, name, value) => h.states.push([device.topicName(), name, value]));
    h.devices.push(d);
  });
  return h;
}

const byTopic = (a, b) => a.topicName().localeCompare(b.topicName());
const brief = (d) => [d.topicName(), d.getName(), d.getType(), Object.keys(d.getFeatures())];

const id = randomUUID();
const first = await home();
const hue = await bridge(id);
const found = (await first.devices.take(2)).sort(byTopic);
report("found", found.map(brief));
const answers = [];
for (const [d, value] of [[found[0], true], [found[1], 1], [found[0], false]]) {
  d.set("on", value);
  answers.push(await first.states.next());
}
report("switched", answers);

// Who comes later finds all devices as they are.
const second = await home();
report("found later", (await second.devices.take(2)).sort(byTopic).map(brief));
report("state", (await second.states.take(2)).sort());

// The neighbour says that others are gone, and that it is they.
for (const [topic, payload, retain] of [
  ["leave", "light/hall", false], ["leave", id, false], ["announce/light/hall", "{}", true], ["announce/light/hall", "", true],
  ["announce/eve/x", JSON.stringify({ name: "x", type: "switch", lastWillID: id, feature: { on: {} } }), true], ["light/hall/on/get", "1", true],
]) {
  const eve = await connect(params.eve);
  const closed = event(eve, "close"); // version 3.1.1 has no other words for a refusal
  await Promise.race([eve.publishAsync(topic, payload, { qos: 1, retain }), closed]).catch(() => {});
  eve.end(true);
}
hue.stream.destroy();
report("left", (await first.left.next()) === id);
report("left, later", (await second.left.next()) === id);

// It comes back with another id, as it does at each start.
const again = await bridge(randomUUID());
found[0].set("on", true);
report("back", await first.states.next());
again.stream.destroy();
report("left again", (await first.left.next()) !== id);
process.exit(0);

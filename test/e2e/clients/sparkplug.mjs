// An edge node with one device, whose payloads are those of Eclipse Tahu's library.
// It is born in the first phase, and goes on without a birth in the second.
import fs from "node:fs";
import mqtt from "mqtt";
import library from "sparkplug-payload";
import { params, Queue, report } from "./lib.mjs";

const sparkplug = library.get("spBv1.0");
const c = await mqtt.connectAsync(`mqtts://localhost:${params.port}`, { ...params.account, ca: fs.readFileSync(params.ca), reconnectPeriod: 0 });
c.on("error", () => {});
const commands = new Queue();
c.on("message", (_, payload) => commands.push(sparkplug.decodePayload(payload)));
await c.subscribeAsync("spBv1.0/plant/NCMD/line");

const send = (topic, seq, metrics) =>
  c.publishAsync(`spBv1.0/plant/${topic}`, Buffer.from(sparkplug.encodePayload({ timestamp: Date.now(), seq, metrics })), { qos: 1 });
const session = (value) => ({ name: "bdSeq", type: "UInt64", value });

if (params.phase === "birth") {
  await send("NBIRTH/line", 0, [
    session(4), { name: "Node Control/Rebirth", type: "Boolean", value: false },
    { name: "i8", type: "Int8", value: -8 }, { name: "i32", type: "Int32", value: -32 }, { name: "i64", type: "Int64", value: -64 },
    { name: "u32", type: "UInt32", value: 4294967295 }, { name: "f", type: "Float", value: 21.1 }, { name: "d", type: "Double", value: 0.1 },
    { name: "ok", type: "Boolean", value: true }, { name: "text", type: "String", value: "007" }, { name: "none", type: "Int32", value: null },
    { name: "motor", type: "Template", value: { templateRef: "Motor", isDefinition: false, metrics: [{ name: "rpm", type: "UInt16", value: 900 }] } },
  ]);
  await send("DBIRTH/line/oven", 1, [{ name: "heat", alias: 1, type: "Int16", value: 20, properties: { engUnit: { type: "String", value: "°C" } } }]);
} else {
  await send("NDEATH/line", undefined, [session(3)]);
  await send("DDATA/line/oven", 2, [{ alias: 1, type: "Int16", value: -5 }, { alias: 99, type: "Int16", value: 1 }]);
  report("command", (await commands.next()).metrics.map((m) => [m.name, m.type, m.value]));
  await new Promise((go) => process.stdin.once("data", go));
  await send("NDEATH/line", undefined, [session(4)]);
}
report("sent", true);
process.stdin.resume(); // the test ends it

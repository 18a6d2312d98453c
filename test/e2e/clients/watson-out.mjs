// Everything that the SDK of the Watson IoT Platform can do to have messages brought
// elsewhere, and a message that is.
import { createRequire } from "node:module";
import { event, params, report, within } from "./lib.mjs";

const sdk = createRequire(import.meta.url)("@wiotp/sdk");
const { username: key, password: token } = params.app;
const options = { domain: params.domain, logLevel: "silent", mqtt: { port: params.port } };
const { dsc } = new sdk.ApplicationClient(new sdk.ApplicationConfig({ appId: "out" }, { key, token }, options));

const called = new Set();
const call = (name, ...args) => {
  called.add(name);
  return within(dsc[name](...args), name);
};
const refused = (promise) => promise.then(() => "not refused", (e) => [e.name, e.message.split(":")[0]]);

try {
  report("Kafka without brokers", await refused(call("createEventstreamsService", { name: "queue", api_key: "k" })));
  const queue = await call("createEventstreamsService", { name: "queue", kafka_brokers_sasl: ["localhost:9093"], user: "token", password: "p" });
  report("Kafka", queue.type);
  await call("deleteService", queue.id);
  const db = await call("createCloudantService", { name: "db", username: "u", password: "p", host: "example.com" });
  const kept = await call("createConnector", { name: "kept", type: "cloudant", serviceId: db.id, enabled: false });
  const days = await call("createCloudantDestination", kept.id, { name: "days", bucketInterval: "DAY" });
  report("databases", [db.type, kept.type, days.type, days.configuration]);
  await call("deleteConnector", kept.id);
  await call("deleteService", db.id);
  report("wrong credentials", await refused(call("createService", { name: "lake", type: "webhook", credentials: { url: "http://example.com" } })));
  const s = await call("createService", { name: "lake", description: "All there is", type: "webhook", credentials: { url: params.receiver, username: "u", password: "p" } });
  report("service", [s.name, s.bindingMode, (await call("getService", s.id)).id === s.id, (await call("getServices", "webhook")).results.length, await refused(call("getService", "none"))]);

  const c = await call("createConnector", { name: "all", type: "webhook", serviceId: s.id });
  await call("updateConnector", { ...c, description: "All events" });
  report("connector", (await call("getConnectors", { name: "all", serviceType: "webhook", enabled: true, serviceId: s.id })).results.map((x) => [x.id === c.id, x.description, x.timezone, x.enabled]));
  report("other destinations", await refused(call("createEventstreamsDestination", c.id, { name: "topic" })));
  await call("createDestination", c.id, { name: "events", type: "webhook", configuration: { path: "/events" } });
  report("destination", [(await call("getDestinations", c.id)).results.map((d) => d.name), await refused(call("createDestination", c.id, { name: "events" }))]);
  const state = await call("createForwardingRule", c.id, { name: "states", destinationName: "events", type: "state", selector: { logicalInterfaceId: "*" } });
  const r = await call("createEventForwardingRule", c.id, { name: "events", destinationName: "events", deviceType: "sensor" });
  report("rules", (await call("getForwardingRules", c.id)).results.map((x) => [x.name, x.type, x.selector]));

  const device = new sdk.DeviceClient(new sdk.DeviceConfig({ orgId: params.org, typeId: "sensor", deviceId: "one" }, { token: params.device.password }, options));
  const ready = event(device, "connect");
  device.connect();
  await ready;
  device.publishEvent("status", "json", { t: 5 }, 1);
  await event(process.stdin, "data"); // it has arrived
  await within(new Promise((yes) => device.mqtt.end(false, yes)), "end");

  report("in use", await refused(call("deleteDestination", c.id, "events")));
  for (const id of [r.id, state.id]) await call("deleteForwardingRule", c.id, id);
  await call("deleteDestination", c.id, "events");
  await call("deleteConnector", c.id);
  await call("deleteService", s.id);
} catch (e) {
  report("failed", [String(e.stack ?? e), e.cause?.response?.data ?? null]);
}
const its = Object.getPrototypeOf(dsc);
report("not called", Object.getOwnPropertyNames(its).filter((name) => name !== "constructor" && !called.has(name)));
process.exit(0);

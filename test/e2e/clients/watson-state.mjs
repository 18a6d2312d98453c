// Everything that the SDK of the Watson IoT Platform can do with schemas, interfaces,
// states of devices and rules. It rejects a status that it does not expect.
import { createRequire } from "node:module";
import { event, params, pause, Queue, report, within } from "./lib.mjs";

const require = createRequire(import.meta.url);
const sdk = require("@wiotp/sdk");

const { username: key, password: token } = params.app;

// The SDK sends forms with a global function that there is nowhere, and without the API
// key: this is it.
globalThis.request = ({ url, method, formData }, done) => {
  const body = new FormData();
  for (const [name, x] of Object.entries(formData)) {
    if (typeof x === "string") body.append(name, x);
    else body.append(name, new Blob([x.value], { type: x.options.contentType }), x.options.filename);
  }
  const form = new Request("http://localhost", { method: "POST", body });
  form.arrayBuffer().then((data) => {
    const headers = { Authorization: `Basic ${btoa(`${key}:${token}`)}`, "Content-Type": form.headers.get("Content-Type") };
    return require("axios").request({ url, method, headers, data: Buffer.from(data), validateStatus: () => true, transformResponse: (x) => x });
  }).then((r) => done(null, { statusCode: r.status }, r.data), (e) => done(e, { statusCode: 0 }, String(e)));
};

const options = { domain: params.domain, logLevel: "silent", mqtt: { port: params.port } };
const app = new sdk.ApplicationClient(new sdk.ApplicationConfig({ appId: "state" }, { key, token }, options));
const { state, rules } = app;
rules.draftMode = true; // the SDK forgets to say so

const called = new Set();
const call = (on, name, ...args) => {
  called.add(name);
  return within(on[name](...args), name);
};
const get = (name, ...args) => call(state, name, ...args);
const status = (promise) => promise.then(() => 200, (e) => e.response?.status ?? String(e));

const number = { type: "number", default: 0 };
const schema = (...names) => JSON.stringify({ $schema: "http://json-schema.org/draft-04/schema#", type: "object", properties: Object.fromEntries(names.map((n) => [n, number])), required: names });

async function parts() {
  const s = await get("createSchema", schema("t"), "event.json", "What is sent");
  report("schema", [s.name, s.schemaType, s.schemaFileName, s.version, s.id.length]);
  await get("updateSchema", s.id, "event schema", "What a sensor sends");
  await get("updateSchemaContent", s.id, schema("t", "h"), "event.json");
  report("schemas", [(await get("getSchema", s.id)).name, (await get("getSchemas")).results.length, Object.keys((await get("getSchemaContent", s.id)).properties)]);
  const e = await get("createEventType", "reading", "A reading", s.id);
  await get("updateEventType", e.id, "readings", "Readings", s.id);
  report("event types", [(await get("getEventType", e.id)).name, (await get("getEventTypes")).results.map((x) => x.schemaId === s.id)]);
  const p = await get("createPhysicalInterface", "sensor", "A sensor");
  await get("updatePhysicalInterface", p.id, "sensors", "Sensors");
  await get("createPhysicalInterfaceEventMapping", p.id, "tevt", e.id);
  await get("createPhysicalInterfaceEventMapping", p.id, "spare", e.id);
  await get("deletePhysicalInterfaceEventMapping", p.id, "spare");
  report("physical interfaces", [(await get("getPhysicalInterface", p.id)).name, (await get("getPhysicalInterfaces")).results.length, (await get("getPhysicalInterfaceEventMappings", p.id)).map((x) => x.eventId)]);
  const l = await get("createSchemaAndLogicalInterface", schema("temperature"), "state.json", "thermometer", "Celsius", "IThermometer");
  await get("updateLogicalInterface", l.id, "thermometers", "In Celsius", l.schemaId, "IThermometer");
  report("logical interfaces", [(await get("getLogicalInterface", l.id)).alias, (await get("getLogicalInterfaces", undefined, 5, undefined, "thermometers")).results.length]);
  report("schema in use", await status(get("deleteSchema", s.id)));
  return { schema: s.id, event: e.id, physical: p.id, logical: l.id };
}

async function type(x) {
  await get("createDeviceType", "TSensor", "Sensors");
  await get("createDeviceTypePhysicalInterfaceAssociation", "TSensor", x.physical);
  await get("createDeviceTypeLogicalInterfaceAssociation", "TSensor", x.logical);
  const wrong = await get("patchOperationDeviceType", "TSensor", "validate-configuration");
  report("not valid", [wrong.details.id, wrong.failures.length]);
  await get("createDeviceTypeLogicalInterfacePropertyMappings", "TSensor", x.logical, { tevt: { temperature: "$event.t" } });
  await get("updateDeviceTypeLogicalInterfacePropertyMappings", "TSensor", x.logical, { tevt: { temperature: "($event.t - 32) / 1.8" } }, "on-state-change");
  report("mappings", [(await get("getDeviceTypePropertyMappings", "TSensor")).map((m) => m.notificationStrategy),
    (await get("getDeviceTypeLogicalInterfacePropertyMappings", "TSensor", x.logical)).propertyMappings]);
  report("interfaces of type", [(await get("getDeviceTypePhysicalInterfaces", "TSensor")).id === x.physical, (await get("getDeviceTypeLogicalInterfaces", "TSensor")).map((l) => l.id === x.logical)]);
  report("types of interface", (await get("getDeviceTypesByLogicalInterfaceId", x.logical)).results.map((t) => t.id));
  const r = await call(rules, "createRule", x.logical, "hot", "$state.temperature > 1000", "Too hot");
  await call(rules, "updateRule", { ...r, condition: "$state.temperature > $instance.metadata.max" });
  const spare = await call(rules, "createRule", x.logical, "spare", "true", undefined, { when: "becomes-true" });
  await call(rules, "deleteRule", x.logical, spare.id);
  report("rules", (await call(rules, "getDraftRulesForLogicalInterface", x.logical)).map((r) => [r.name, r.condition, r.notificationStrategy]));
  report("differences", (await get("patchOperationDeviceType", "TSensor", "list-differences")).differences.map((d) => d.difference));
  const done = await get("patchOperationDeviceType", "TSensor", "activate-configuration");
  report("activated", [done.details, done.failures]);
  report("no differences", (await get("patchOperationDeviceType", "TSensor", "list-differences")).differences ?? null);
  return r.id;
}

async function active(x) {
  const names = [];
  for (const [what, id] of [["Schema", x.schema], ["EventType", x.event], ["PhysicalInterface", x.physical], ["LogicalInterface", x.logical]]) {
    const one = await get(`getActive${what}`, id);
    names.push([one.name, one.version, (await get(`getActive${what}s`)).results.some((i) => i.id === id)]);
  }
  report("active", names);
  report("active parts", [Object.keys((await get("getActiveSchemaContent", x.schema)).properties), (await get("getActivePhysicalInterfaceEventMappings", x.physical)).length,
    (await get("getActiveDeviceTypePhysicalInterfaces", "TSensor")).version, (await get("getActiveDeviceTypeLogicalInterfaces", "TSensor")).length,
    (await get("getActiveDeviceTypePropertyMappings", "TSensor")).length, (await get("getActiveDeviceTypeLogicalInterfacePropertyMappings", "TSensor", x.logical)).version,
    (await call(rules, "getActiveRulesForLogicalInterface", x.logical)).length]);
}

// An action is no part of the SDK yet, which can make any call.
async function act(x, rule) {
  const api = (method, status, path, body) => within(app._apiClient.callApi(method, status, true, path, body), path.join("/"));
  const a = await api("POST", 201, ["actions"], { name: "call", type: "webhook", configuration: { targetUrl: `${params.receiver}/{{id}}`, body: "it has {{t}}" }, enabled: true });
  await api("POST", 201, ["actions", a.id, "triggers"], { name: "hot", type: "rule", configuration: { logicalInterfaceId: x.logical, ruleId: rule, type: "device", typeId: "*", instanceId: "*" },
    variableMappings: { id: "$event.instanceId", t: "$state.temperature" }, enabled: true });
}

async function states(x, rule) {
  await within(app.registry.registerDevice("TSensor", "s1", "their-token-1", {}, undefined, { max: 50 }), "registerDevice");
  report("before any event", (await get("getDeviceState", "TSensor", "s1", x.logical)).state);
  const told = new Queue();
  app.on("deviceState", (typeId, deviceId, id, body) => told.push(["state", typeId, deviceId, id === x.logical, JSON.parse(body).state]));
  app.on("ruleTrigger", (id, ruleId, body) => told.push(["rule", id === x.logical, ruleId === rule, JSON.parse(body)]));
  app.on("deviceStateError", (typeId, deviceId, body) => told.push(["error", typeId, deviceId, JSON.parse(body)]));
  const ready = event(app, "connect");
  app.connect();
  await ready;
  app.subscribeToDeviceState("TSensor", "s1", x.logical);
  app.subscribeToDeviceErrors("TSensor", "+");
  app.subscribeToRuleTriggers(x.logical, "+");
  const device = new sdk.DeviceClient(new sdk.DeviceConfig({ orgId: params.org, typeId: "TSensor", deviceId: "s1" }, { token: "their-token-1" }, options));
  const connected = event(device, "connect");
  device.connect();
  await connected;
  device.publishEvent("tevt", "json", { t: 68 }, 1);
  report("told", await told.next());
  device.publishEvent("tevt", "json", { t: 68 }, 0); // no change
  device.publishEvent("tevt", "json", { t: 212 }, 0);
  const both = await told.take(2);
  report("told again", both[0]);
  const { state: at, type, typeId, instanceId } = both[1][3];
  report("rule", [...both[1].slice(0, 3), type, typeId, instanceId, at.state]);
  device.publishEvent("tevt", "json", { other: 1 }, 1);
  const error = await told.next();
  report("error", [...error.slice(0, 3), error[3].message, error[3].eventId]);
  report("state", [(await get("getDeviceState", "TSensor", "s1", "IThermometer")).state, await status(get("getDeviceState", "TSensor", "s1", "nothing"))]);
  for (const client of [device, app]) await within(new Promise((yes) => client.mqtt.end(false, yes)), "end");
}

async function end(x) {
  const off = await get("patchOperationActiveDeviceType", "TSensor", "deactivate-configuration");
  report("deactivated", [off.details.id, await status(get("getActiveLogicalInterface", x.logical))]);
  await get("patchOperationLogicalInterface", x.logical, "activate-configuration");
  await get("patchOperationActiveLogicalInterface", x.logical, "deactivate-configuration");
  await get("deleteDeviceTypeLogicalInterfacePropertyMappings", "TSensor", x.logical);
  await get("deleteDeviceTypeLogicalInterfaceAssociation", "TSensor", x.logical);
  await get("deleteDeviceTypePhysicalInterfaceAssociation", "TSensor");
  await get("deleteLogicalInterface", x.logical);
  await get("deletePhysicalInterface", x.physical);
  await get("deleteEventType", x.event);
  await get("deleteSchema", x.schema);
  const e = await get("createSchemaAndEventType", schema("t"), "more.json", "more", "More");
  const [p] = await get("createPhysicalInterfaceWithEventMapping", "more", "More", "e", e.id);
  const l = await get("createLogicalInterface", "more", "More", e.schemaId);
  const made = await get("createDeviceTypeLogicalInterfaceEventMapping", "more", "More", l.id, { e: { t: "$event.t" } });
  report("in one go", [p.name, made.length, made[2].notificationStrategy]);
}

try {
  const x = await parts();
  const rule = await type(x);
  await active(x);
  await act(x, rule);
  await states(x, rule);
  await event(process.stdin, "data"); // others have looked at the state
  await end(x);
} catch (e) {
  report("failed", [String(e.stack ?? e), e.response?.data ?? null]);
}
const all = [state, rules].flatMap((part) => Object.getOwnPropertyNames(Object.getPrototypeOf(part)));
report("not called", all.filter((name) => !called.has(name)).sort());
process.exit(0);

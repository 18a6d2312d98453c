// Every call of the REST API that the two SDKs of the Watson IoT Platform make, but
// for those that manage.mjs and watson-state.mjs make. An SDK rejects a status that it
// does not expect, so that a call that resolves was answered as the platform would.
import { createRequire } from "node:module";
import { event, params, pause, report, within } from "./lib.mjs";
import { interfaces } from "./watson-interfaces.mjs";

const require = createRequire(import.meta.url);
const org = params.org;

const makers = {
  wiotp(key, token) {
    const sdk = require("@wiotp/sdk");
    const app = new sdk.ApplicationClient(new sdk.ApplicationConfig({ appId: "rest" }, { key, token }, { domain: params.domain, logLevel: "silent" }));
    return [app._apiClient, app.registry, app.lec];
  },
  ibmiotf(key, token) {
    const { IotfApplication } = require("ibmiotf");
    const app = new IotfApplication({ org, domain: params.domain, id: "rest", "auth-key": key, "auth-token": token });
    app.log.setLevel("silent");
    return [app];
  },
};

// client returns a function that makes a call by its name.
function client({ username, password }) {
  const parts = makers[params.sdk](username, password);
  return (name, ...args) => {
    const part = parts.find((p) => typeof p[name] === "function");
    if (!part) throw new Error(`the SDK has no ${name}`);
    return within(part[name](...args), name);
  };
}

// answerOf returns what the server has answered to a call that failed: the older SDK
// fails with the answer itself.
const answerOf = (e) => e?.response ?? e;

const good = client(params.app);
const refused = { 401: client({ ...params.app, password: "wrong" }), 403: client(params.weak) };
const called = new Set(["getDeviceManagementInformation"]); // only a managed device has any
const wrong = [];

// call makes a call three times: with a token that is wrong, with an API key that may
// not, and as it is to be.
async function call(name, ...args) {
  called.add(name);
  for (const [status, as] of Object.entries(refused)) {
    const got = await as(name, ...args).then(() => 200, (e) => answerOf(e)?.status ?? String(e));
    if (String(got) !== status) wrong.push([name, status, got]);
  }
  return good(name, ...args);
}

// until repeats a call, because what it tells of is written a little later.
async function until(ready, name, ...args) {
  await call(name, ...args).catch(() => null); // it may not be there yet
  return within((async () => {
    for (;;) {
      const got = await good(name, ...args).catch(() => null);
      if (got && ready(got)) return got;
      await pause(100);
    }
  })(), name);
}

async function types() {
  report("organisation", (await call("getOrganizationDetails")).id === org);
  const made = await call("registerDeviceType", "pump", "Pumps", { manufacturer: "Acme" }, { floor: 3 });
  report("type", [made.id, made.classId, made.description, made.deviceInfo, made.metadata]);
  report("changed type", (await call("updateDeviceType", "pump", "All pumps", { model: "M1" }, {})).deviceInfo);
  report("types", (await call("getAllDeviceTypes")).results.map((t) => t.id));
  report("one type", (await call("getDeviceType", "pump")).description);
}

async function devices() {
  const made = await call("registerDevice", "pump", "p1", "their-token-1", { serialNumber: "123" }, { latitude: 1, longitude: 2 }, { a: 1 });
  report("device", [made.clientId === `d:${org}:pump:p1`, made.authToken, made.deviceInfo]);
  await call("updateDevice", "pump", "p1", { fwVersion: "2" }, { alert: { enabled: true } }, { b: 1 });
  const got = await call("getDevice", "pump", "p1");
  report("changed device", [got.authToken ?? null, got.deviceInfo, got.metadata, got.status.alert.enabled]);
  report("devices", (await call("listAllDevicesOfType", "pump")).results.map((d) => d.deviceId));
  const place = await call("getDeviceLocation", "pump", "p1");
  await call("updateDeviceLocation", "pump", "p1", { latitude: 3, longitude: 4 });
  report("locations", [place, await good("getDeviceLocation", "pump", "p1")].map((l) => [l.latitude, l.longitude]));
  report("not managed", await good("getDeviceManagementInformation", "pump", "p1").catch((e) => answerOf(e).status));
  const bulk = await call("registerMultipleDevices", [{ typeId: "pump", deviceId: "p2" }, { typeId: "pump", deviceId: "p3" }]);
  report("many", bulk.map((d) => [d.deviceId, d.success, d.authToken.length > 17]));
  const page = await call("getAllDevices", { _limit: 2 });
  const rest = await good("getAllDevices", { _limit: 2, _bookmark: page.bookmark });
  report("pages", [page.meta.total_rows, page.results.length, rest.results.length, rest.bookmark ?? null]);
  report("deleted", (await call("deleteMultipleDevices", [{ typeId: "pump", deviceId: "p3" }])).map((d) => d.success));
}

async function diagnostics() {
  await call("addDeviceDiagLogs", "pump", "p1", { message: "hot", severity: 1, data: "AAE=", timestamp: "2026-01-02T03:04:05Z" });
  const log = await call("getAllDiagnosticLogs", "pump", "p1");
  const one = await call("getDiagnosticLog", "pump", "p1", log[0].id);
  report("log", [one.message, one.severity, one.data, one.timestamp]);
  await call("deleteDiagnosticLog", "pump", "p1", log[0].id);
  await call("clearAllDiagnosticLogs", "pump", "p1");
  await call("addErrorCode", "pump", "p1", { errorCode: 7 });
  report("error codes", (await call("getDeviceErrorCodes", "pump", "p1")).map((e) => e.errorCode));
  await call("clearDeviceErrorCodes", "pump", "p1");
}

// messages has the device connect with the token that it brought.
async function messages() {
  await good("callApi", "PUT", 200, true, ["config", "lec"], { enabled: true, ttlDays: 1 });
  const { DeviceClient, DeviceConfig } = require("@wiotp/sdk");
  const device = new DeviceClient(new DeviceConfig({ orgId: org, typeId: "pump", deviceId: "p1" }, { token: "their-token-1" },
    { domain: params.domain, logLevel: "silent", mqtt: { port: params.port } }));
  const ready = event(device, "connect");
  device.connect();
  await ready;
  let sent = 0; // again, until the server has begun to keep events
  const sending = setInterval(() => device.publishEvent("status", "json", { n: sent++ }, 1), 200);
  const all = await until((l) => l.length > 0, "getLastEvents", "pump", "p1");
  clearInterval(sending);
  const last = await call("getLastEventsByEventType", "pump", "p1", "status");
  report("last event", [all.length, last.deviceId, last.eventId, last.format, typeof JSON.parse(Buffer.from(last.payload, "base64")).n]);
  report("connected", (await until((l) => l.length > 0, "getDeviceConnectionLogs", "pump", "p1")).map((l) => l.message));
  if (params.sdk === "wiotp") await states();
  await within(new Promise((yes) => device.mqtt.end(false, yes)), "end");
}

async function states() {
  const id = `d:${org}:pump:p1`;
  const state = await call("getConnectionState", id);
  report("state", [state.connectionStatus, state.mqttConnectProtocol]);
  const ids = async (name, ...args) => (await call(name, ...args)).results.map((s) => s.id === id);
  report("states", [await ids("getConnectionStates"), await ids("getConnectedClientsConnectionStates"), await ids("getRecentConnectionStates", "2099-01-01T00:00:00Z"),
    await ids("getCustomConnectionState", "?connectionStatus=disconnected")]);
}

async function usage() {
  report("service", Object.keys(Object.values(await call("getServiceStatus"))[0]).sort());
  const day = new Date().toISOString().slice(0, 10);
  for (const name of ["getActiveDevices", "getHistoricalDataUsage", "getDataUsage"]) {
    const u = await call(name, day, day, true);
    report(name, [u.start === day, u.days.length]);
  }
}

// past asks for events as the platform once kept them, and is told where they are now.
async function past() {
  const day = new Date().toISOString().slice(0, 10);
  const answers = [];
  for (const [name, ...of] of [["getAllHistoricalEvents"], ["getAllHistoricalEventsByDeviceType", "pump"], ["getAllHistoricalEventsByDeviceId", "pump", "p1"]]) {
    answers.push(await call(name, "status", day, day, ...of).catch((e) => [answerOf(e).status, answerOf(e).data.message.includes("historianconnectors")]));
  }
  report("past events", answers);
}

async function access() {
  await good("registerDeviceType", "gw", "Gateways", {}, {}, "Gateway");
  await good("registerDevice", "gw", "g1");
  const gateway = `g:${org}:gw:g1`;
  const own = `gw_def_res_grp:${org}:gw:g1`;
  const group = await call("createGroup", { name: "hall-1", description: "Hall 1", searchTags: ["red"] });
  report("group", [group.id, group.searchTags]);
  await call("addDevicesToGroup", group.id, [{ typeId: "pump", deviceId: "p1" }, { typeId: "pump", deviceId: "p2" }]);
  await call("removeDevicesFromGroup", group.id, [{ typeId: "pump", deviceId: "p1" }]);
  report("in group", [(await call("getAllDevicesInGroup", group.id)).results.map((d) => d.deviceId), (await call("getAllDeviceIdsInGroup", group.id)).results.map((d) => d.deviceId)]);
  report("groups", [(await call("getAllGroups")).results.map((g) => g.id), (await call("getGroup", group.id)).name, (await call("getGroups", group.id)).name]);
  report("groups of device", (await call("getGroupIdsForDevice", `d:${org}:pump:p2`)).groups);
  const roles = { roles: [{ roleId: "PD_STANDARD_GW_DEVICE", roleStatus: 1 }], rolesToGroups: {} };
  await call("updateDeviceRoles", gateway, { roles: [{ roleId: "PD_PRIVILEGED_GW_DEVICE", roleStatus: 1 }] });
  await call("updateGatewayRoles", gateway, roles);
  await call("updateDeviceAccessControlPropertiesWithRoles", gateway, roles);
  const got = await call("getDeviceAccessControlProperties", gateway);
  report("roles", [got.roles, got.rolesToGroups.PD_STANDARD_GW_DEVICE[0] === own]);
  report("blocked", (await call("updateDeviceAccessControlProperties", gateway, { status: 0 })).status);
  report("rights", (await call("getAllDeviceAccessControlProperties")).results.map((d) => [d.deviceId, d.status]));
  await call("deleteGroup", group.id);
  await good("unregisterDevice", "gw", "g1");
  await good("deleteDeviceType", "gw");
}

async function end() {
  report("type in use", await good("deleteDeviceType", "pump").catch((e) => [answerOf(e).status, answerOf(e).data.exception.id]));
  await good("unregisterDevice", "pump", "p2");
  await call("unregisterDevice", "pump", "p1");
  await call("deleteDeviceType", "pump");
  report("gone", await good("getDeviceType", "pump").catch((e) => answerOf(e).status));
}

for (const test of [types, devices, diagnostics, messages, usage, ...(params.sdk === "wiotp" ? [access] : [past, () => interfaces(call)]), end]) {
  try {
    await test();
  } catch (e) { // what a request was is longer than what is wrong with it
    report(`failed: ${test.name}`, [String(e.stack ?? e), answerOf(e)?.data ?? null]);
  }
}
report("wrong refusals", wrong);

// What an SDK can ask for and nothing here has.
const all = new Set();
for (const part of makers[params.sdk]("a-abc123-x", "x")) {
  const its = Object.getPrototypeOf(part);
  for (const name of Object.getOwnPropertyNames(its)) if (/\.call(Api|MultiPartApi|FormDataApi)\(/.test(its[name])) all.add(name);
}
report("not called", [...all].filter((name) => !called.has(name)).sort());
process.exit(0);

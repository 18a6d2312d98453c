// Resource groups, with the SDK of the Watson IoT Platform: which devices a gateway speaks
// for, and of which an application hears, while both stay connected.
import { createRequire } from "node:module";
import { call, event, params, pause, Queue, report, within } from "./lib.mjs";

const require = createRequire(import.meta.url);
const sdk = require("@wiotp/sdk");
const { GatewayConfig } = require("@wiotp/sdk/dist/gateway");
const { org, domain } = params;
const options = { domain, logLevel: "silent", mqtt: { port: params.port } };

async function open(c) {
  const ready = event(c, "connect");
  c.connect();
  c.heard = new Queue();
  c.mqtt.on("message", (topic, payload) => c.heard.push([topic, payload.toString()]));
  await ready;
  return c;
}
const subscribe = (c, topic) => call(topic, (done) => c.mqtt.subscribe(topic, { qos: 1 }, done));
const application = (appId, { username: key, password: token }) => new sdk.ApplicationClient(new sdk.ApplicationConfig({ appId }, { key, token }, options));

// until asks again and again: what a group is for changes within a second, and not with the answer.
async function until(what, ask, c, wanted) {
  return within((async () => {
    for (let n = 0; ; n++) {
      await ask(n);
      await pause(50);
      for (;;) {
        c.pending ??= c.heard.next(what); // who gives up waiting leaves it to who asks next
        const got = await Promise.race([c.pending, pause(100)]);
        if (!got) break;
        c.pending = null;
        if (wanted(...got)) return true;
      }
    }
  })(), what);
}

try {
  const app = await open(application("all", params.app));
  const api = app._apiClient;
  const gateway = await open(new sdk.GatewayClient(new GatewayConfig({ orgId: org, typeId: "gw", deviceId: "g1" }, { token: params.gateway.password }, options)));
  const own = `gw_def_res_grp:${org}:gw:g1`;
  const one = [{ typeId: "sensor", deviceId: "one" }];
  await subscribe(app, "iot-2/type/sensor/id/one/evt/+/fmt/+");
  await subscribe(gateway, "iot-2/type/gw/id/g1/notify");
  const speak = () => call("publishEvent", (done) => gateway._publishEvent("sensor", "one", "said", "json", "1", 1, done));
  const refused = (topic, text) => topic.endsWith("/notify") && JSON.parse(text).RC === 180;

  report("before it is in the group", await until("a refusal", speak, gateway, refused));
  await api.addDevicesToGroup(own, one);
  report("group", (await api.getAllDeviceIdsInGroup(own)).results.map((d) => d.deviceId));
  report("in the group", await until("an event", speak, app, (topic) => topic === "iot-2/type/sensor/id/one/evt/said/fmt/json"));
  await subscribe(gateway, "iot-2/type/+/id/+/mon");
  const device = new sdk.DeviceClient(new sdk.DeviceConfig({ orgId: org, typeId: "sensor", deviceId: "one" }, { token: params.device.password }, options));
  await open(device);
  report("told who connects", await until("a status", () => {}, gateway, (topic, text) => topic === "iot-2/type/sensor/id/one/mon" && JSON.parse(text).Action === "Connect"));
  await api.removeDevicesFromGroup(own, one);
  report("out of the group", await until("another refusal", speak, gateway, refused));

  const hall = await api.createGroup({ name: "hall" });
  await api.addDevicesToGroup(hall.id, [{ typeId: "sensor", deviceId: "two" }]);
  const role = "PD_STANDARD_APP";
  await api.callApi("PUT", 200, true, ["authorization", "apikeys", params.some.username, "roles"], { roles: [role], rolesToGroups: { [role]: [hall.id] } });
  const some = await open(application("some", params.some));
  await subscribe(some, "iot-2/type/+/id/+/evt/+/fmt/+");
  const send = (id) => call("publishEvent", (done) => app.publishEvent("sensor", id, "said", "json", id, 1, done));
  for (const id of ["one", "two"]) await send(id);
  report("of the group's devices", await some.heard.next());
  await api.addDevicesToGroup(hall.id, one);
  report("and of one more", await until("an event of one more", () => send("one"), some, (topic) => topic.startsWith("iot-2/type/sensor/id/one/")));
} catch (e) {
  report("failed", [String(e.stack ?? e), e.response?.data ?? null]);
}
process.exit(0);

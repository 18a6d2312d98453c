// A managed device and a managed gateway of the older SDK of the Watson IoT Platform
// go through everything that they can be asked. Each message of device management is
// noted in the order in which the client saw it.
import { createHash } from "node:crypto";
import { createRequire } from "node:module";
import { event, params, Queue, report } from "./lib.mjs";

const sdk = createRequire(import.meta.url)("ibmiotf");

function make(Client, account) {
  const [, org, type, id] = account.clientId.split(":");
  const c = new Client({ org, domain: params.domain ?? "localhost", type, id, "auth-method": "token", "auth-token": account.password });
  c.log.setLevel("silent");
  return c;
}

// open connects a client whose messages of device management are noted in trace.
async function open(c) {
  c.trace = [];
  c.answers = new Queue();
  c.on("dmResponse", (r) => c.answers.push(r));
  c.on("error", (e) => report("error", String(e)));
  c.connect();
  const publish = c.mqtt.publish.bind(c.mqtt);
  c.mqtt.publish = (topic, payload, ...rest) => {
    const m = JSON.parse(payload);
    const said = topic.endsWith("/notify") ? Object.entries(m.d.fields[0].value).flat().join(" ") : m.rc ?? "";
    c.trace.push(`> ${topic.replace(/^iotdevice-1\//, "")} ${said}`.trim());
    return publish(topic, payload, ...rest);
  };
  c.mqtt.on("packetreceive", (p) => {
    if (p.cmd === "publish" && p.topic.startsWith("iotdm-1/")) c.trace.push(`< ${p.topic.slice("iotdm-1/".length)} ${JSON.parse(p.payload).rc ?? ""}`.trim());
  });
  await event(c.mqtt, "connect");
  await new Promise((yes) => c.mqtt.subscribe("iotdm-1/#", { qos: 1 }, yes));
  return c;
}

const tests = {
  async device() {
    const device = make(sdk.IotfManagedDevice, params.device);
    // It begins before it has answered that it will: so does the SDK.
    device.on("firmwareDownload", () => { device.changeState(1); setTimeout(() => device.changeState(2), 50); });
    device.on("firmwareUpdate", () => {
      device.changeUpdateState(1);
      setTimeout(() => { device.changeState(0); device.changeUpdateState(0); }, 50);
    });
    const actions = new Queue();
    device.on("dmAction", (a) => actions.push(a));
    await open(device);
    device.manage(3600, true, true, ["lamp"]);
    report("managed", (await device.answers.next("an answer to manage")).rc);
    for (const name of ["reboot", "factory_reset", "blink"]) {
      const a = await actions.next(name);
      if (name === "reboot") report("firmware", device.trace);
      if (name === "blink") {
        device.respondDeviceAction(a, 200);
        continue;
      }
      device.respondDeviceAction(a, 202);
      device.manage(3600, true, true, ["lamp"]); // it is back
      await device.answers.next("an answer to manage");
    }
    device.updateLocation(51.5, -0.25);
    device.addErrorCode(7);
    device.addLog("hot", 1, "aGVsbG8=");
    const codes = [];
    for (let i = 0; i < 3; i++) codes.push((await device.answers.next("an answer to a report")).rc);
    const places = new Queue();
    device.on("locationUpdate", (l) => places.push(l));
    report("reports", codes);
    const place = await places.next("a location from the API");
    report("located", [place.longitude, place.latitude]);
    await event(process.stdin.resume(), "data");
    device.clearErrorCodes();
    device.clearLogs();
    device.unmanage();
    for (let i = 0; i < 3; i++) codes.push((await device.answers.next("an answer to the end")).rc);
    report("end", codes);
  },

  async gateway() {
    const gateway = make(sdk.IotfManagedGateway, params.gateway);
    await open(gateway);
    gateway.manageGateway(3600, true, true);
    gateway.manageDevice("sensor", "attached", 3600, true, false);
    const answers = [await gateway.answers.next("an answer to manage"), await gateway.answers.next("an answer to manage")];
    report("managed", answers.map((a) => [a.type, a.id, a.action, a.rc]));
    gateway.mqtt.on("message", (topic, payload) => {
      if (!topic.endsWith("/mgmt/initiate/device/reboot")) return;
      const part = topic.slice("iotdm-1/".length, -"mgmt/initiate/device/reboot".length);
      gateway.mqtt.publish(`iotdevice-1/${part}response`, JSON.stringify({ rc: 202, reqId: JSON.parse(payload).reqId }));
      const [, type, , id] = part.split("/");
      gateway.manageDevice(type, id, 3600, true, false);
    });
    await gateway.answers.next("an answer to manage after a restart");
    await gateway.answers.next("an answer to manage after a restart");
    report("restarted", gateway.trace.filter((s) => s.startsWith("<")).sort());
  },
};

// The REST calls about device management that both SDKs make, each with the status that
// they insist on.
tests.rest = async () => {
  const device = make(sdk.IotfManagedDevice, params.device);
  device.on("dmAction", (a) => {
    device.respondDeviceAction(a, 202);
    device.manage(3600, true, true);
  });
  await open(device);
  device.manage(3600, true, true);
  await device.answers.next("an answer to manage");
  const { username: key, password: token } = params.app;
  const calls = {
    wiotp() {
      const { ApplicationClient, ApplicationConfig } = createRequire(import.meta.url)("@wiotp/sdk");
      const app = new ApplicationClient(new ApplicationConfig({ appId: "rest" }, { key, token }, { domain: params.domain, logLevel: "silent" }));
      return [app.mgmt, app.registry];
    },
    ibmiotf() {
      const app = new sdk.IotfApplication({ org: params.org, domain: params.domain, id: "rest", "auth-key": key, "auth-token": token });
      app.log.setLevel("silent");
      return [app, app];
    },
  };
  const which = [{ typeId: "sensor", deviceId: "one" }];
  for (const [name, of] of Object.entries(calls)) {
    const [mgmt, registry] = of();
    const { reqId } = await mgmt.initiateDeviceManagementRequest("device/reboot", [], which);
    let now;
    do now = await mgmt.getDeviceManagementRequestStatusByDevice(reqId, "sensor", "one"); while (!now.complete);
    const all = await mgmt.getAllDeviceManagementRequests();
    const one = await mgmt.getDeviceManagementRequest(reqId);
    const status = await mgmt.getDeviceManagementRequestStatus(reqId);
    const managed = await registry.getDeviceManagementInformation("sensor", "one");
    await mgmt.deleteDeviceManagementRequest(reqId);
    const gone = await mgmt.getDeviceManagementRequest(reqId).then(() => 200, (e) => (e.response ?? e).status);
    report(name, [now.status, all.results.map((r) => r.id === reqId), one.action, status.results.length, managed.supports.deviceActions, gone]);
  }
};

// A device that downloads what rollouts send it, and cannot install an image that says "bad".
tests.rollout = async () => {
  const device = make(sdk.IotfManagedDevice, params.device);
  let image;
  device.on("firmwareDownload", async (firmware) => {
    device.changeState(1);
    image = await (await fetch(firmware.uri)).text();
    const forged = await fetch(firmware.uri + "x");
    report("download", [firmware.version, image, createHash("sha256").update(image).digest("hex") === firmware.verifier, forged.status]);
    report("link", firmware.uri);
    device.changeState(2);
  });
  device.on("firmwareUpdate", () => {
    device.changeUpdateState(1);
    setImmediate(() => { device.changeState(0); device.changeUpdateState(image === "bad" ? 5 : 0); });
  });
  await open(device);
  device.manage(3600, true, true);
  await event(process.stdin.resume(), "data");
};

await tests[params.test]();
process.exit(0);

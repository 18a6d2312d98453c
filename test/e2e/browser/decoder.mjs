// A decoder is tried and saved. The live view then shows decoded values, and the page a payload that did not decode.
import { call, event, params, report } from "../clients/lib.mjs";
import { browser, context, mqtt, open, shot, signIn } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
const press = (name) => page.getByRole("button", { name, exact: true }).click();
const visit = (path) => page.goto(new URL(`${path}org=${params.org}`, page.url()).href);

async function tries(hex, decoded) {
  await page.locator("[name=payload]").fill(hex);
  await press("Try");
  await page.getByText(decoded).waitFor();
}

await signIn(page, params.signIn);
await visit("/devices/types?");
await page.getByRole("link", { name: "sensor", exact: true }).click();
await page.getByRole("link", { name: "Decoder" }).click();
await page.locator("[name=kind]").selectOption("files");
await page.locator("[name=definition]").fill('import "e.proto"; message M { optional E e = 1; }\n//// file: e.proto\nenum E { A = 1; B = 2; }');
await tries("0801", '{"e":"A"}');
await tries("0802", '{"e":"B"}');
await page.locator("[name=kind]").selectOption("layout");
await page.locator("[name=definition]").fill("celsius:i16be, humidity:u8, battery:u16le");
await press("Save");
await page.getByText("Subscribers get the original bytes").waitFor();

const device = mqtt.connect(`mqtts://localhost:${params.port}`, {
  clientId: `d:${params.org}:sensor:sensor-1`, username: "use-token-auth", password: params.token, reconnectPeriod: 0,
});
await event(device, "connect");
const send = (hex) => call("publish", (done) => device.publish("iot-2/evt/status/fmt/bin", Buffer.from(hex, "hex"), { qos: 1 }, done));
await page.evaluate((org) => new Promise((opened) => {
  const stream = new EventSource(`/events?org=${org}`);
  window.live = "";
  stream.addEventListener("readings", (e) => (window.live += e.data));
  stream.onopen = () => opened();
}), params.org);
for (const [hex, shown] of [["00e7", "too short"], ["00e737b80b", "battery"]]) {
  await send(hex);
  await page.waitForFunction((text) => window.live.includes(text), shown);
}
while (!(await page.getByRole("cell", { name: "too short" }).count())) await visit("/devices/types/decoder?type=sensor&");
await tries("00 E7 37 B8 0B", '"battery":3000');
await shot(page, "decoder");

report("complaints", page.complaints);
device.end(true);
await browser.close();

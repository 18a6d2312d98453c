// Somebody adds a device and makes the usual mistakes, which the waiting page names. Then she looks for all refused clients.
import { call, event, params, report } from "../clients/lib.mjs";
import { browser, context, mqtt, open, section, shot, signIn } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
const press = (name, on = page) => on.getByRole("button", { name, exact: true }).click();
const follow = (name) => page.getByRole("link", { name, exact: true }).first().click();
const refused = (...texts) => texts.reduce((rows, hasText) => rows.filter({ hasText }), page.locator("#refused tr")).first().waitFor();

await signIn(page, params.signIn);
await follow("Add a device");
await page.getByLabel(/^Name/).pressSequentially("cellar 1");
await press("Add device");
await page.locator("#first[data-ready]").waitFor();
const [clientId, username, password] = await page.locator(".secret code").allTextContents();
const right = { protocol: "mqtts", host: "localhost", port: params.port, clientId, username, password, reconnectPeriod: 0 };
const connect = (mistake) => mqtt.connect({ ...right, ...mistake }).on("error", () => {});

const mistakes = [
  [{ password: "wrong" }, "Wrong token", "create a new one"],
  [{ clientId: clientId.replace("cellar", "celar") }, "celar-1", "Check the spelling"],
  [{ clientId: "d:zzzzzz:sensor:cellar-1" }, "There is no organisation zzzzzz"],
  [{ clientId: "ESP32Client-3f2a" }, "ESP32Client-3f2a", "make up an identifier"],
  [{ protocol: "mqtt" }, "does not use TLS", "Turn TLS on"],
  [{ ca: params.otherCA }, "does not trust", "ca.pem"],
];
await Promise.all(mistakes.map(([mistake]) => event(connect(mistake), "close")));
const device = connect({});
await event(device, "connect");
device.publish("home/cellar/temp", "7.5");
await refused("home/cellar/temp", "iot-2/evt/status/fmt/json");
for (const [, ...texts] of mistakes) await refused(...texts);
await shot(page, "waiting");
await call("publish", (done) => device.publish("iot-2/evt/status/fmt/json", '{"celsius": 7.5}', { qos: 1 }, done));
await page.getByText("It works").waitFor();

// Enter goes to the first result for the whole text, however fast that was typed.
await page.keyboard.press("/");
await page.keyboard.type("cellar\n");
report("its first tab", await page.locator(".trouble h2").textContent());

await section(page, "Refusals");
for (const [, ...texts] of mistakes) await refused(...texts);
await shot(page, "refusals");
await page.getByRole("searchbox").pressSequentially("home/cellar"); // this slash is text
await press("Filter");
report("filtered", await page.locator("#refused tbody tr").count());
await page.keyboard.press("Control+k");
await page.keyboard.type("firmware");
await page.getByRole("dialog").getByRole("heading", { name: "Manual" }).waitFor();
await shot(page, "search");
await page.keyboard.press("ArrowDown");
await page.keyboard.press("Enter");
await page.getByRole("heading", { level: 1, name: "Firmware" }).waitFor();
report("complaints", page.complaints);
device.end(true);
await browser.close();

// A person traces a device and sees what it does while it does it.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { call, event, params, report } from "../clients/lib.mjs";
import { add, browser, context, live, mqtt, open, shot, signIn } from "./browser.mjs";

const axe = readFileSync(createRequire(new URL("../clients/", import.meta.url)).resolve("axe-core/axe.min.js"), "utf8");
const page = await open(await context({ colorScheme: "light" }));
await signIn(page, params.signIn);
await page.getByRole("link", { name: "Messages", exact: true }).click();
await page.getByRole("link", { name: "Packet trace", exact: true }).click();
await shot(page, "traces");
await add(page, "Add a trace");
await page.getByLabel("Which one").fill(`${params.device.type}/${params.device.id}`);
await page.getByLabel("Include payloads").check();
await page.getByRole("button", { name: "Start the trace" }).click();
await live(page);
await shot(page, "trace-empty");

const lines = page.locator("#sights > li");
const d = params.device;
const c = mqtt.connect(`mqtts://localhost:${params.port}`, { protocolVersion: 5, clientId: `d:${params.org}:${d.type}:${d.id}`, username: "use-token-auth", password: d.token, reconnectPeriod: 0 });
await event(c, "connect");
await lines.filter({ hasText: "CONNACK" }).waitFor();
report("connect", [await lines.nth(0).locator("strong").textContent(), await lines.nth(1).locator("strong").textContent()]);

const publish = (topic, payload) => call("publish", (cb) => c.publish(topic, payload, { qos: 1 }, (err) => cb(null, err)));
await publish("iot-2/evt/status/fmt/json", '{"celsius":21.5}');
const sent = lines.filter({ hasText: "PUBLISH" }).filter({ hasText: "from client" }).first();
await sent.locator("summary").click();
report("payload", await sent.locator("pre").textContent());

await publish("somewhere/else", "x");
await page.locator("#sights > li[data-refused]").nth(1).waitFor();
await page.getByLabel("Only refusals").check();
report("refused", (await lines.filter({ visible: true }).locator("strong").allTextContents()).sort());
await page.getByLabel("Only refusals").uncheck();
await page.evaluate(axe);
const look = () => page.evaluate(async () => (await window.axe.run(document)).violations.map((v) => `${v.id}: ${v.nodes[0].target}`));
const wrong = await look();
await shot(page, "trace");
await page.emulateMedia({ colorScheme: "dark" });
wrong.push(...await look());
await shot(page, "trace-dark");
report("wrong", wrong);
await page.emulateMedia({ colorScheme: "light" });
await page.setViewportSize({ width: 390, height: 800 });
report("too wide", await page.evaluate(() => document.documentElement.scrollWidth > innerWidth));
await shot(page, "trace-narrow");
await page.setViewportSize({ width: 820, height: 900 });
await shot(page, "trace-middle");

await page.getByRole("button", { name: "Pause" }).click();
const before = await lines.count();
c.end();
await page.locator("#state").filter({ hasText: /Paused; [1-9]/ }).waitFor();
report("paused", await lines.count() === before);
await page.getByRole("button", { name: "Continue" }).click();
await lines.filter({ hasText: "sent DISCONNECT" }).waitFor();
await page.getByRole("button", { name: "Stop the trace" }).click();
await page.locator("#state").filter({ hasText: "Ended" }).waitFor();
report("complaints", page.complaints);
await browser.close();

// A person watches messages in the browser, and publishes.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { call, event, params, report } from "../clients/lib.mjs";
import { add, browser, context, live, mqtt, open, signIn, shot } from "./browser.mjs";
import { exploreTopics } from "./topics.mjs";

const axe = readFileSync(createRequire(new URL("../clients/", import.meta.url)).resolve("axe-core/axe.min.js"), "utf8");
const mine = await context({ colorScheme: "light", timezoneId: "Asia/Kathmandu" });
const page = await open(mine);
await signIn(page, params.signIn);
await page.getByRole("link", { name: "Messages", exact: true }).click();
await page.getByRole("link", { name: "Send and watch", exact: true }).click();
await live(page);
await shot(page, "live-empty");

const d = params.device;
const c = mqtt.connect(`mqtts://localhost:${params.port}`, { protocolVersion: 5, clientId: `d:${params.org}:${d.type}:${d.id}`, username: "use-token-auth", password: d.token, reconnectPeriod: 0 });
await event(c, "connect");
const send = (name, payload, qos = 1) => call("publish", (cb) => c.publish(`iot-2/evt/${name}/fmt/json`, payload, { qos }, cb));
const row = (name) => page.locator("#list > li").filter({ hasText: `/evt/${name}/` }).first();

const first = row("status");
await send("status", '{"celsius":21.5}');
await first.locator("summary").click();
report("message", [await first.locator("code").textContent(), await first.locator(".marks").textContent(), await first.locator(".dim").textContent(), await first.locator("pre").textContent()]);
await send("raw", Buffer.from([0, 255, 104, 105]));
await row("raw").waitFor();
report("binary", await row("raw").locator("pre").textContent());
await send("once", "x", 2);
report("exactly", await row("once").locator(".marks").textContent());
await send("hostile", "<img src=x onerror=window.pwned=1>");
report("markup", [await row("hostile").locator(".dim").textContent(), await page.evaluate(() => window.pwned ?? null)]);

await page.getByLabel("Show messages on").fill("#");
await page.getByRole("button", { name: "Add", exact: true }).click();
await page.locator("#why").filter({ visible: true }).waitFor();
report("refused", [(await page.locator("#why").textContent()).replace(/ \(refusal.*/, ""), await page.locator("#filters li").count()]);
await page.getByLabel("Show messages on").fill(`iot-2/type/+/id/+/cmd/+/fmt/+`);
await page.getByRole("button", { name: "Add", exact: true }).click();
await page.locator("#filters li").nth(1).waitFor();
await page.locator("#why").waitFor({ state: "hidden" });

const publish = async (topic, payload) => {
  await page.getByLabel("Topic", { exact: true }).fill(topic);
  await page.getByLabel("Message", { exact: true }).fill(payload);
  await page.getByRole("button", { name: "Publish", exact: true }).click();
  await page.locator("#sent:not(:empty)").waitFor();
  return page.locator("#sent").textContent();
};
await page.getByText("Publish a message").click();
const lamp = (id) => publish(`iot-2/type/${d.type}/id/${id}/cmd/lamp/fmt/json`, '{"on":true}');
report("lost", [await lamp("sensor1"), await lamp(d.id)]);
await call("subscribe", (cb) => c.subscribe("iot-2/cmd/+/fmt/+", cb));
const answer = await lamp(d.id);
const command = page.locator("#list > li").filter({ hasText: "/cmd/lamp/" }).first();
report("published", [answer, await command.locator(".dim").textContent()]);
report("not", /^Not allowed to publish/.test(await publish("somewhere/else", "x")));

async function look() {
  await page.evaluate(axe);
  return page.evaluate(async () => (await window.axe.run(document)).violations.map((v) => `${v.id}: ${v.nodes[0].target}`));
}
const wrong = await look();
await shot(page, "live");
await page.emulateMedia({ colorScheme: "dark" });
wrong.push(...await look());
await shot(page, "live-dark");
report("wrong", wrong);
await page.emulateMedia({ colorScheme: "light" });
await page.setViewportSize({ width: 390, height: 800 });
report("too wide", await page.evaluate(() => document.documentElement.scrollWidth > innerWidth));
await shot(page, "live-narrow");
await page.setViewportSize({ width: 1440, height: 900 });

await exploreTopics(page, send, look);

// Tables are in the browser's zone too, which the page names.
await page.getByRole("link", { name: "Clients", exact: true }).click();
await page.locator("#zone").waitFor();
const since = page.locator("td time").first();
const local = new Date(Date.parse(await since.getAttribute("datetime")) + 345 * 60_000).toISOString().slice(0, 19).replace("T", " ");
report("zone", [await since.textContent() === local, /^Times are in Asia\/Kath?mandu/.test(await page.locator("#zone").textContent())]);
await page.goto(new URL(`/incidents?org=${params.org}`, params.console).href);
await add(page, "Investigate a credential");
await page.locator("[name=credential]").fill(d.id);
await page.getByLabel("Exposed since").fill("2020-01-02T03:04");
await page.getByLabel("Title").fill("Lost");
await Promise.all([page.waitForNavigation(), page.locator("[name=credential]").press("Enter")]);
report("form", [await page.getByLabel("Exposed since").inputValue(), await page.getByLabel("Exposed since").getAttribute("data-at")]);

await page.getByRole("link", { name: "Messages", exact: true }).click();
await live(page);
report("complaints", [...page.complaints, ...await page.evaluate(() => window.violations)]);

// Whoever signs out elsewhere sees nothing more here.
const other = await open(mine);
await other.goto(new URL("/account", params.console).href);
await other.getByRole("button", { name: "Sign out", exact: true }).first().click();
await page.locator('#state[data-state="over"]').waitFor();
report("over", true);
c.end(true);
await browser.close();

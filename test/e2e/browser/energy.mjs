// An energy manager in New York reads a dashboard of a plant in Berlin, and switches a device that answers.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { event, params, report } from "../clients/lib.mjs";
import { browser, context, mqtt, open, signIn, shot } from "./browser.mjs";

const axe = createRequire(new URL("../clients/", import.meta.url))("axe-core").source;
const page = await open(await context({ colorScheme: "light", timezoneId: "America/New_York", viewport: { width: 1440, height: 1100 } }));
const panel = (title, on = page) => on.locator(".panel").filter({ has: on.getByRole("heading", { name: title, exact: true }) });
const button = (title, name) => panel(title).getByRole("button", { name, exact: true });
const previewed = () => page.locator("#panel-form:not([aria-busy])").waitFor();
const wide = [], findings = [], got = [];

async function look(on, name) {
  const size = on.viewportSize();
  await on.evaluate(axe);
  findings.push(...(await on.evaluate(async () => (await window.axe.run()).violations.map((v) => `${v.id}: ${v.nodes[0].html.slice(0, 200)}`))));
  await shot(on, name);
  await on.setViewportSize({ width: 390, height: 800 });
  await shot(on, `${name}-390`);
  if (await on.evaluate(() => document.documentElement.scrollWidth > innerWidth)) wide.push(name);
  await on.setViewportSize(size);
}

const device = mqtt.connect(`mqtts://localhost:${params.port}`, { clientId: `d:${params.org}:meter:hall`, username: "use-token-auth", password: params.token, reconnectPeriod: 0 });
await event(device, "connect");
await device.subscribeAsync(["iot-2/state/delta", "iot-2/cmd/+/fmt/+"], { qos: 1 });
const answer = (topic, value) => device.publishAsync(topic, JSON.stringify(value), { qos: 1 });

// receive does something, and waits until the device gets a message that matches.
async function receive(pattern, action) {
  const message = new Promise((resolve) => device.on("message", (topic, payload) => pattern.test(topic + payload) && resolve(JSON.parse(payload).state ?? topic)));
  await action();
  got.push(await message);
}

await signIn(page, params.signIn);
await page.goto(new URL(`/dashboards/one?org=${params.org}&id=${params.id}`, params.console).href);
await page.getByRole("link", { name: "Add panel" }).click();
await page.getByRole("radio", { name: "Switch" }).check();
await previewed();
await page.locator("[name=scope]").first().selectOption({ label: "hall" });
await previewed();
await page.getByLabel("Key", { exact: true }).fill("light");
await previewed();
await look(page, "control-editor");
await page.getByRole("button", { name: "Save panel" }).click();
await page.locator(".map .way").waitFor();

const meters = () => panel("Meters").locator("tbody a").allTextContents();
const byValue = await meters();
await button("Meters", "Device").click();

// A switch must not claim what the device has not done (thingsboard/thingsboard#15537).
await receive(/light/, () => button("light", "On").click());
await panel("light").getByText("Waiting for the device").waitFor();
report("on before the report", await button("light", "On").getAttribute("aria-pressed"));
await answer("iot-2/state/reported", { light: true, heating: { target: 16 } });
await panel("light").getByRole("button", { name: "On", pressed: true }).waitFor();

await receive(/target/, () => page.getByRole("slider").press("ArrowRight"));
await panel("Heating").getByText("16 → 16.5").waitFor();

page.once("dialog", (dialog) => dialog.accept());
await receive(/defrost/, () => button("Defrost", "Defrost").click());
await answer("iot-2/cmd/defrost/reply", { error: "door open" });
await panel("Defrost").getByText(/Failed.*door open/).waitFor();
report("device got", got);
report("sorted", [byValue, await meters()]);
await look(page, "energy");
const complaints = [...page.complaints];

const slider = await panel("Heating").locator(".controls").getAttribute("data-panel");
const post = (form) => page.evaluate(async (f) => (await fetch(`/dashboards/control${location.search}`, { method: "POST", body: new URLSearchParams(f) })).status, form);
const valid = { panel: slider, target: "meter:hall", position: 20 };
report("refused", [await post({ ...valid, position: 25 }), await post({ ...valid, target: "meter:office" }), await post({ ...valid, panel: "changed" })]);

const alarm = new URL(await panel("Setpoint").getByRole("link", { name: "Add an alarm" }).getAttribute("href"), params.console);
alarm.searchParams.delete("org");
report("alarm link", alarm.searchParams + alarm.hash);

// She explains a doubtful day, after two mistakes.
// The first bar is cut to the sliding period, so it shrinks by itself.
const bars = async () => JSON.parse(await panel("Electricity").locator(".stacks").getAttribute("data-bars")).bars;
const total = async () => (await bars()).slice(1).reduce((sum, bar) => sum + bar.total, 0);
const doubtful = () => panel("Electricity").locator(".doubtful").count();
const before = { total: await total(), doubtful: await doubtful() };
await page.getByRole("link", { name: "Was a meter exchanged?" }).click();
const oldReading = Number(await page.getByLabel("Last reading of the old meter").inputValue());
async function stateExchange(meter, newReading) {
  await page.locator("input[name=device]").fill(meter);
  await page.getByLabel("First reading of the new meter").fill(newReading);
  await page.getByRole("button", { name: "Save the exchange" }).click();
}
await stateExchange("stor", "12 kWh");
await page.locator("[name=new_reading][aria-invalid]").waitFor();
report("mistakes", await page.locator("[aria-invalid]").evaluateAll((all) => all.map((field) => field.name)));
await stateExchange("store", `${oldReading + 500},0`);
await panel("Electricity").locator(".stacks rect").first().waitFor();
report("doubtful bars", [before.doubtful, await doubtful()]);
report("exchange takes off", before.total - (await total()));
report("days on the axis", (await panel("Hours").locator(".stacks text").filter({ hasText: /^\d+ [A-Z][a-z]+$/ }).count()) >= 3);
report("axis units", await page.evaluate(async () => {
  const { valueLabels } = await import("/assets/board-plot.js");
  return [[500_000, "kWh"], [10_000, "Wh"], [50_000, "l"], [50_000, ""]].map(([value, unit]) => valueLabels([0, value], unit)[1]);
}));
await panel("Electricity").getByRole("button", { name: "Notes" }).click();
await panel("Electricity").getByRole("link", { name: "Meter exchanges" }).click();
await page.getByText("Delete", { exact: true }).waitFor();
await look(page, "meter-exchanges");
await page.getByText("Delete", { exact: true }).click();
await page.getByRole("button", { name: "Delete it" }).click();
await page.getByText("No exchanges yet").waitFor();

// A dashboard without a zone has the viewer's days.
await page.goto(new URL(`/dashboards/one?org=${params.org}&type=meter&range=today`, params.console).href);
await page.locator('#board[data-time-zone="America/New_York"]').waitFor();
report("after today", await page.getByRole("button", { name: "Next period" }).isDisabled());
for (const [name, address] of [["Previous period", /range=yesterday/], ["Previous period", /from=/], ["Next period", /range=yesterday/]]) {
  await page.getByRole("button", { name }).click();
  await page.waitForURL(address);
}

const visitor = await open(await context({ colorScheme: "dark", timezoneId: "Asia/Kolkata" }));
await visitor.goto(new URL(new URL(params.link).pathname, params.console).href);
report("visitor's panels", await visitor.locator(".panel h2").allTextContents());
report("visitor's actions", await visitor.locator('a[href^="/alarms"], .exchange').count());
await visitor.getByTitle("Choose a period").click();
await shot(visitor, "energy-period");
await visitor.getByRole("link", { name: "Yesterday" }).click();
await visitor.waitForURL(/yesterday/);
const electricity = panel("Electricity", visitor);
await electricity.locator(".stacks rect").first().hover();
report("first hour", (await visitor.locator(".tip p").first().textContent()).slice(-5));
await electricity.getByRole("button", { name: "Download Electricity" }).click();
const download = visitor.waitForEvent("download");
await electricity.getByRole("link", { name: "1,5" }).click();
const [heading, ...rows] = readFileSync(await (await download).path(), "utf8").trim().split("\r\n").map((line) => line.split(";"));
report("file's heading", heading.slice(0, 6).join(";"));
report("file adds up", rows.reduce((sum, row) => sum + Number(row[5]), 0) === Number(await electricity.locator(".total .figure").getAttribute("title")));
await look(visitor, "energy-link");

report("too wide", wide);
report("axe", findings);
report("complaints", [...complaints, ...visitor.complaints]);
await device.endAsync();
await browser.close();

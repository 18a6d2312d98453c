// A person looks at a device's history, and handles an alarm.
import { createRequire } from "node:module";
import { params, report } from "../clients/lib.mjs";
import { add, browser, context, open, shot, signIn } from "./browser.mjs";

const axe = createRequire(new URL("../clients/", import.meta.url))("axe-core").source;
const page = await open(await context({ colorScheme: "light" }));
const wide = [], findings = [];

async function look(name) {
  await page.evaluate(axe);
  findings.push(...(await page.evaluate(async () => (await window.axe.run()).violations.map((v) => `${v.id}: ${v.nodes[0].html}`))));
  await shot(page, name);
  await page.setViewportSize({ width: 360, height: 800 });
  await shot(page, `${name}-narrow`);
  if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) wide.push(name);
  await page.setViewportSize({ width: 1280, height: 900 });
}

await signIn(page, params.signIn);
await page.goto(new URL("/devices/one?type=sensor&id=sensor-1&show=history", params.console).href);
await page.locator(".plot-area canvas").nth(1).waitFor();
report("plots", await page.locator(".panel h2").allTextContents());
await look("history");

await page.goto(new URL("/alarms", params.console).href);
await add(page, "Add a rule");
await page.getByLabel("Comparison").selectOption("silent");
for (const [name, value] of Object.entries({ name: "Offline", channel: "celcius", value: "1s" })) await page.locator(`#new [name=${name}]`).fill(value);
await Promise.all([page.waitForNavigation(), page.getByRole("button", { name: "Create rule" }).click()]);
await page.locator("#rule-warning").getByText('did you mean "celsius"?').waitFor();
await look("alarm-rule");
await page.locator(".sentence [name=channel]").fill("celsius");
await page.locator(".sentence [name=devices]").fill("sensor-1");
await Promise.all([page.waitForNavigation(), page.getByRole("button", { name: "Save" }).click()]);
await page.locator("#nobody-told").waitFor();
await page.goto(new URL("/alarms", params.console).href);
for (let i = 0; i < 500 && !(await page.getByLabel("Comment").count()); i++) await page.reload();
await look("alarms");
await page.getByLabel("Comment").fill("on my way");
// The list refreshes itself, and keeps the comment.
await page.evaluate(() => new Promise((done) => document.addEventListener("htmx:afterSettle", done, { once: true })));
await page.getByRole("button", { name: "Acknowledge" }).click();
await page.getByText("on my way").waitFor();
for (const [name, path] of Object.entries({ overview: "/", devices: "/devices", device: "/devices/one?type=sensor&id=sensor-1" })) {
  await page.goto(new URL(path, params.console).href);
  await look(`alarm-${name}`);
}

// A link in a chat comes from another site, so the browser sends no session cookie at first.
const link = await page.getByRole("link", { name: "Offline", exact: true }).evaluate((a) => a.href);
await page.goto(`data:text/html,<a href="${link}">Open</a>`);
await page.getByRole("link", { name: "Open" }).click();
await page.getByRole("heading", { name: "Offline" }).waitFor();
await look("alarm");

// The administrator has no address yet, and is told so where they subscribe.
await page.goto(new URL("/contacts", params.console).href);
await page.locator("[name=often]").selectOption("now");
await Promise.all([page.waitForNavigation(), page.getByRole("button", { name: "Save", exact: true }).click()]);
await page.getByText("no alerts by e-mail until you add an address").waitFor();
await look("notifications");
await page.getByRole("link", { name: "Open your account" }).click();
await page.getByText("no alerts by e-mail until you add an address").waitFor();
await look("account-alerts");

report("too wide", wide);
report("axe", findings);
report("complaints", page.complaints);
await browser.close();

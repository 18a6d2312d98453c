// A person finds a device, looks at what it says, and does something with many.
import { call, event, params, report, within } from "../clients/lib.mjs";
import { browser, context, live, mqtt, open, path, signIn } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
await signIn(page, params.signIn);
await page.getByRole("link", { name: "Devices", exact: true }).click();
await page.getByRole("heading", { level: 1, name: "Devices" }).waitFor();

// Devices are made, the first of them here.
await page.getByRole("link", { name: "Add a device" }).click();
await page.locator("input[name=id]").fill("kitchen-1");
await page.locator("input[name=type]").fill("thermostat");
await page.getByRole("button", { name: "Add device" }).click();
await page.getByRole("heading", { level: 1, name: "kitchen-1 is ready" }).waitFor();
const [id, , token] = await page.locator(".secret code").allTextContents();
for (const name of ["kitchen-2", "hall-1"]) {
  await fetch(`${params.console}api/v1/orgs/${params.org}/devices`, {
    method: "POST", headers: { "Content-Type": "application/json", Authorization: `Bearer ${params.token}` }, body: JSON.stringify({ type: "thermostat", id: name }),
  });
}

// They are found while the name is typed, without another page.
await page.getByRole("link", { name: "Devices", exact: true }).click();
await page.getByRole("heading", { level: 1, name: "Devices" }).waitFor();
await page.evaluate(() => { window.same = true; });
await page.getByLabel("Name begins with").pressSequentially("kitch");
await page.locator("#found th a").filter({ hasText: "hall-1" }).waitFor({ state: "detached" });
report("found", await page.locator("#found th a").allTextContents());
report("page was not loaded again", await page.evaluate(() => window.same === true));

// What one says appears on its page.
await page.getByRole("link", { name: "kitchen-1" }).click();
await page.getByRole("heading", { level: 1, name: "kitchen-1" }).waitFor();
await live(page);
const device = mqtt.connect(`mqtts://localhost:${params.port}`, { clientId: id, username: "use-token-auth", password: token, reconnectPeriod: 0 });
await event(device, "connect");
const markup = '<img src=x onerror="window.pwned=1">';
for (const celsius of [20.5, 21.5]) {
  await call("publish", (cb) => device.publish("iot-2/evt/status/fmt/json", JSON.stringify({ celsius, [markup]: markup }), { qos: 1 }, cb));
  await page.locator(".field dd").filter({ hasText: String(celsius) }).waitFor();
}
report("says", await page.locator(".field").evaluateAll((all) => all.map((f) => [f.querySelector("dt").textContent, f.querySelector("dd").textContent])));
report("hostile markup", await page.evaluate(() => [window.pwned ?? null, document.querySelectorAll("#devices img").length]));

// Many are disabled, after a question; the device is disconnected.
const closed = event(device, "close");
await page.getByRole("link", { name: "Devices", exact: true }).first().click();
await page.getByLabel("Choose kitchen-1").check();
await page.getByLabel("Choose kitchen-2").check();
await page.getByLabel("Bulk action").selectOption("disable");
await page.getByRole("button", { name: "Selected devices" }).click();
await page.getByRole("heading", { level: 1, name: "Disable: 2 devices" }).waitFor();
await page.getByRole("button", { name: "Disable" }).click();
await page.getByText("2 of 2 devices").waitFor(); // the page looks by itself
await closed;
report("job", path(page));

report("complaints", [...page.complaints, ...(await page.evaluate(() => window.violations))]);
device.end(true);
await within(browser.close(), "close");
process.exit(0);

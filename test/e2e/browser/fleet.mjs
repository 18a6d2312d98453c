// With clicks alone, a person imports devices, finds one by its serial number, learns why it
// is offline and mends that, sets an alarm and gets its mail, and disables a selection.
import { readFileSync } from "node:fs";
import { call, event, params, report, within } from "../clients/lib.mjs";
import { add, addMailContact, browser, context, mailWith, mqtt, open, path, signIn } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
const menu = (name) => page.getByRole("navigation", { name: "Console" }).getByRole("link", { name, exact: true }).click();
const section = (name) => page.getByRole("navigation", { name: "In this section" }).getByRole("link", { name, exact: true }).click();
const follow = (name) => page.getByRole("link", { name, exact: true }).first().click();
const press = (name) => Promise.all([page.waitForNavigation(), page.getByRole("button", { name }).first().click()]);
const heading = (name) => page.getByRole("heading", { name }).waitFor();
const listed = () => page.locator("#found tbody th a").allTextContents();
const connect = (clientId, password) => mqtt.connect(`mqtts://localhost:${params.port}`, { clientId, username: "use-token-auth", password, reconnectPeriod: 0 });

await signIn(page, params.signIn);

// Import.
await menu("Devices");
await follow("Import");
const sheet = "Type;ID;Serial;Place\r\ncoldroom;cold-10;SN55010;Kiel\r\ncoldroom;cold-7;SN55013;Bremen\r\ncoldroom;cold-2;SN55002;<img src=x>\r\n";
await page.getByLabel("CSV file").setInputFiles({ name: "devices.csv", mimeType: "text/csv", buffer: Buffer.from(sheet) });
await press("Preview");
await press("Create 3 devices");
const [download] = await Promise.all([page.waitForEvent("download"), follow("Download the tokens")]);
const tokens = readFileSync(await download.path(), "utf8").trim().split("\n").map((line) => line.split(","));
const [, , clientId, , token] = tokens.find((line) => line[1] === "cold-7");
await follow("Go to the devices");
await heading("Devices");
report("imported", await listed());

// Search, while typing.
await page.evaluate(() => { window.same = true; });
await page.getByLabel("Search devices").pressSequentially("sn55013");
await page.getByText("1 device", { exact: true }).waitFor();
report("found", await listed());
report("page was not loaded again", await page.evaluate(() => window.same === true));

// Why is it offline?
await event(connect(clientId, "a-wrong-token"), "error");
await menu("Overview");
await page.getByRole("link", { name: "Refused 1" }).click();
await follow("cold-7");
report("why", await page.locator(".trouble h2").textContent());
const device = connect(clientId, token);
await event(device, "connect");

// An alarm, and its mail.
await menu("Alarms");
await section("Contacts");
await addMailContact(page, "night", "night@example.com");
await section("Alarms");
await add(page, "Add a rule");
for (const [name, value] of Object.entries({ name: "Too warm", channel: "celsius", value: "8" })) await page.locator(`#new [name=${name}]`).fill(value);
await press("Create rule");
await menu("Overview");
await page.getByText("No active alarms").waitFor();
await call("publish", (cb) => device.publish("iot-2/evt/status/fmt/json", '{"celsius":10.5}', { qos: 1 }, cb));
const mail = await mailWith("Too warm");
report("mail", [mail.to, mail.subject.includes("cold-7"), mail.links.some((link) => link.includes("/alarms/"))]);
report("the overview follows", await page.locator(".brief .figure").textContent());
await page.getByRole("link", { name: "In alarm 1" }).click();
await follow("cold-7");
await press("Acknowledge");
await page.locator(".trouble").filter({ hasText: "acknowledged" }).waitFor();

// A value column.
await menu("Devices");
await page.getByText("Columns", { exact: true }).click();
await page.getByLabel("celsius").check();
await press("Apply");
await Promise.all([page.waitForNavigation(), follow("celsius")]);
report("by value", await listed());

// A selection is disabled, after a question; the device is disconnected.
const closed = event(device, "close");
await page.getByLabel("Choose all on this page").check();
await page.getByLabel("Choose sensor-1").uncheck();
await page.getByLabel("Bulk action").selectOption("disable");
await press("Apply to selected (3)");
await heading("Disable: 3 devices");
await press("Disable");
await page.getByText("3 of 3 devices").waitFor(); // the page looks by itself
await closed;
report("job", path(page));

report("complaints", [...page.complaints, ...(await page.evaluate(() => window.violations))]);
device.end(true);
await within(browser.close(), "close");
process.exit(0);

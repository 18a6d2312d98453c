// Somebody wants to be told of a warm freezer, on a server without e-mail. They only follow links, and make the usual mistakes.
import { createRequire } from "node:module";
import { call, event, params, report } from "../clients/lib.mjs";
import { add, addMailContact, browser, context, mqtt, open, shot, signIn, unfold } from "./browser.mjs";

const axe = createRequire(new URL("../clients/", import.meta.url))("axe-core").source;
const page = await open(await context({ colorScheme: "light" }));
const field = (name) => page.locator(`main label [name=${name}]`);
const follow = (name) => page.getByRole("link", { name, exact: true }).first().click();
const press = (name) => Promise.all([page.waitForNavigation(), page.getByRole("button", { name, exact: true }).click()]);

async function fill(values) {
  for (const [name, value] of Object.entries(values)) await field(name).fill(value);
}

async function testMail(answer) {
  await page.getByRole("button", { name: "Send a test" }).click();
  await page.locator("#why, .done").filter({ hasText: answer }).waitFor();
}

await signIn(page, params.signIn);
await follow("sensor-1");
await follow("Add an alarm");
report("filled in", await Promise.all(["channel", "devices"].map((name) => field(name).inputValue())));
await unfold(page);
await fill({ name: "Warm freezer", channel: "temperature", value: "warm", delay: "10" });
await press("Create rule");
report("marked", await page.locator("[aria-invalid]").evaluateAll((all) => all.map((input) => input.name)));
await fill({ value: "-15,5", delay: "" });
await page.getByText("it would have fired 3 times").waitFor();
await fill({ delay: "10 min" });
await page.getByText("it would have fired 2 times").waitFor();
await page.getByText("Nobody will be told").waitFor();
await shot(page, "freezer-rule");
await press("Create rule");
await page.getByText("Temperature above -15.5 °C for 10m").waitFor();

await page.locator("#nobody-told").getByRole("link", { name: "Set up a mail server" }).click();
await fill({ server: `smtp://${params.smtp}`, username: "cook", password: params.password, from: "keepmq@example.org", recipient: "test@example.com" });
await testMail("must be a host name");
await fill({ server: params.smtp });
await testMail("add the CA's certificate");
await fill({ ca: params.ca });
await testMail("has taken the test");
await shot(page, "freezer-mail");
await page.evaluate(axe);
report("axe", await page.evaluate(async () => (await window.axe.run()).violations.map((v) => `${v.id}: ${v.nodes[0].html}`)));
await press("Save");
report("password shown", (await page.content()).includes(params.password));

await follow("Choose who is told of alarms");
await addMailContact(page, "cook", "cook@example.com");
await shot(page, "freezer-notifications");
await page.locator('a[href^="/alarms?"]:visible').first().click();
await add(page, "Add a rule");
await page.getByText("Who will be told: cook").waitFor();

// Nobody wants to wait ten minutes for a trial.
await follow("Edit Warm freezer");
await fill({ delay: "" });
await press("Save");
const device = mqtt.connect(`mqtts://localhost:${params.port}`, {
  clientId: `d:${params.org}:sensor:sensor-1`, username: "use-token-auth", password: params.token, reconnectPeriod: 0,
});
await event(device, "connect");
await call("publish", (cb) => device.publish("iot-2/evt/status/fmt/json", '{"celsius":-3}', { qos: 1 }, cb));
await device.endAsync();
await follow("Alarms");
const row = page.locator("#alarms tbody tr", { hasText: "Warm freezer" });
for (let i = 0; i < 500 && !(await row.count()); i++) await page.reload();
await row.getByText("Temperature above -15.5 °C").waitFor();
await row.getByText("the reading was -3 °C.").waitFor();
await shot(page, "freezer-alerts");
report("complaints", page.complaints.filter((text) => !text.includes("422")));
await browser.close();

// An alarm escalates to somebody without an account, who acknowledges it on a phone. Then it is muted, and a customer subscribes.
import { call, event, params, report } from "../clients/lib.mjs";
import { add, addMailContact, browser, context, mailedLink, mqtt, open, section, shot, signIn, unfold } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light", timezoneId: "America/Chicago" }));
const follow = (on, name) => on.getByRole("link", { name, exact: true }).first().click();
const press = (on, name) => on.getByRole("button", { name, exact: true }).click();

async function fill(values) {
  for (const [name, value] of Object.entries(values)) await page.locator(`main label [name=${name}]`).fill(value);
}

await signIn(page, params.signIn);
await follow(page, "Alarms");
await section(page, "Contacts");
await page.getByText("Mon-Fri 08:00-17:00 America/Chicago").waitFor();
const phone = await addMailContact(page, "night-shift", "night@example.com");
await page.reload();
await press(page, "Send a test");
await page.getByRole("row", { name: "a test" }).getByText("delivered").waitFor();
await shot(page, "contact");

await section(page, "Alarms");
await add(page, "Add a rule");
await unfold(page);
await fill({ name: "Too warm", channel: "celsius", value: "8", after1: "1 s", escalate1: "night-shift" });
await page.getByText("Who will be told: night-shift after 1s").waitFor();
await press(page, "Create rule");
const device = mqtt.connect(`mqtts://localhost:${params.port}`, {
  clientId: `d:${params.org}:sensor:sensor-1`, username: "use-token-auth", password: params.token, reconnectPeriod: 0,
});
await event(device, "connect");
await call("publish", (cb) => device.publish("iot-2/evt/status/fmt/json", '{"celsius":10.5}', { qos: 1 }, cb));
await device.endAsync();

const link = await mailedLink("/ack/");
const leaks = [];
phone.on("request", (request) => request.headers().referer?.includes("/ack/") && leaks.push(request.url()));
await phone.request.head(link); // as mail scanners do
await phone.request.get(link);
await phone.goto(link);
report("brand", await phone.locator(".brand").textContent());
await shot(phone, "contact-acknowledge");
await press(phone, "Acknowledge");
await phone.getByText("You have acknowledged").waitFor();
await phone.goto(link);
await phone.getByText("already acknowledged").waitFor();
await shot(phone, "contact-acknowledged");

await section(page, "Alarms");
await follow(page.locator("#alarms"), "Too warm");
await page.getByRole("row", { name: "night-shift" }).getByText("delivered").waitFor();
await shot(page, "contact-alarm");
await follow(page, "See who would be told now, and why");
await page.getByText("escalates to it after 1s").waitFor();
await shot(page, "contact-explain");
await page.goBack();
await follow(page, "Mute alarms");
await fill({ for: "2 h", comment: "defrosting" });
await press(page, "Mute");
await shot(page, "contact-mutes");
await section(page, "Alarms");
await page.locator("#alarms").getByText("muted until").waitFor();
await shot(page, "contact-alarms");
await press(page, "End now");
await page.getByText("Nothing is muted").waitFor();

await phone.goto(await mailedLink("/unsubscribe/"));
await press(phone, "Unsubscribe");
await phone.getByText("You are unsubscribed").waitFor();
await shot(phone, "contact-unsubscribed");
report("leaks", [...leaks, ...(await phone.context().cookies())]);

const customer = await open(await context({ viewport: { width: 360, height: 640 } }));
await customer.request.post(await mailedLink("/join/"), { form: { new: "yes", name: "Ann" } });
await customer.goto(new URL("/alarms", params.console).href);
await shot(customer, "contact-customer");
await follow(customer, "Get them by e-mail");
await customer.locator("[name=often]").selectOption("now");
await press(customer, "Save");
await customer.goto(new URL("/alarms", params.console).href);
await customer.getByText("You have subscribed").waitFor();

await section(page, "Contacts");
await page.getByText("Its address has unsubscribed").waitFor();
await shot(page, "contacts");
await follow(page, "Ann");
await page.getByText("a member's own subscription").waitFor();
report("complaints", [...page.complaints, ...customer.complaints]);
await browser.close();

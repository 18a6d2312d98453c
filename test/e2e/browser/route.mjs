// Somebody sends one device's events to PostgreSQL. "Test" finds each mistake, and the password is not asked for again.
import { params, report } from "../clients/lib.mjs";
import { add, browser, context, mqtt, open, section, shot, signIn } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
const press = (name, on = page) => on.getByRole("button", { name, exact: true }).click();
const follow = (name) => page.getByRole("link", { name, exact: true }).first().click();
const field = (name) => page.locator(`form [name="${name}"]`);

async function test(result) {
  await press("Test");
  await page.locator("form[aria-busy]").waitFor({ state: "detached" });
  const said = await page.locator("#why, .done").innerText();
  if (!result.test(said)) throw new Error(`the test says: ${said}`);
}

await signIn(page, params.signIn);
await follow("Messages");
await section(page, "Routes");
await add(page, "Add a route");
await follow("PostgreSQL");
report("fields", await page.locator(".form [name]:visible:not(button)").evaluateAll((all) => all.map((x) => x.name)));
await field("name").fill("my archive");
await field("to").fill(params.url);
await field("username").fill(params.user);
await field("password").fill(params.password);
await field("source").selectOption("filter");
await field("from").fill("iot-2/evt/status/fmt/json");
await test(/^Topic filter: .* events are on iot-2\/type\//);
await shot(page, "route-mistake");
await field("source").selectOption("picked");
await test(/enter a device's name/);
await field("devices").fill("cold-1");
await test(/CA certificate/);
await field("ca").fill(params.ca);
await test(/works.*will create the table/);
await field("password").fill("wrong"); // an earlier success counts for nothing
await test(/password/);
await field("password").fill(params.password);
await field("table").fill("events");
await press("Create route");
await page.getByRole("heading", { level: 1, name: "my-archive" }).waitFor();

// The device that was not picked sends first.
for (const [i, { id, token }] of params.devices.entries()) {
  const options = { clientId: `d:${params.org}:sensor:${id}`, username: "use-token-auth", password: token };
  const device = await mqtt.connectAsync(`mqtts://localhost:${params.port}`, options);
  await device.publishAsync("iot-2/evt/status/fmt/json", `${i + 1}`, { qos: 1 });
  await device.endAsync();
}
await page.locator('dt:text-is("Delivered") + dd').filter({ hasText: /^1\b/ }).waitFor();

await test(/works/); // with the stored password, which goes to no other server
await shot(page, "route");
await field("to").fill(params.url.replace("localhost", "127.0.0.1"));
await test(/give the password again/);
report("complaints", page.complaints.filter((c) => !c.includes("422")));
await browser.close();

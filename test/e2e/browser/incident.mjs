// An owner goes through an incident, and a stranger reads its status page.
import { params, report } from "../clients/lib.mjs";
import { add, browser, context, open, shot, signIn } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
const press = (name, role = "button") => Promise.all([page.waitForNavigation(), page.getByRole(role, { name }).click()]);
const texts = async (selector) => (await page.locator(selector).allTextContents()).map((text) => text.trim());
await signIn(page, params.signIn);
await page.goto(new URL(`/incidents?org=${params.org}`, params.console).href);
await add(page, "Investigate a credential");
await page.fill("[name=credential]", params.stolen);
await press("Show its reach");
report("credentials", await texts(".exposure summary"));
report("request", await texts('td[data-label="What"]:has-text("device:write")'));
await page.locator(".exposure summary").first().click();
await shot(page, "incident-reach");
await page.fill("[name=title]", "Leaked key");
await press("Open an incident");
await press("Revoke and replace", "link");
report("planned", await texts("#plan li"));
await shot(page, "incident-plan");
await press("Take these steps");
report("secrets", await texts(".secret:has(code) span"));
await page.locator("#taken summary").last().click();
await press("Undo the step");
report("undone", await texts("#taken tr:has(td:text-is('undone')) th"));
for (const [text, button] of [["<b>Replaced</b>", "Send update"], ["internal", "Add note"]]) {
  await page.fill("[name=text]", text);
  await press(button);
}
await shot(page, "incident-contained");
await page.locator("summary", { hasText: "Close" }).click();
await press("Close the incident");
const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "signed report" }).click()]);
report("report", await download.failure());

const stranger = await open(await context({ viewport: { width: 390, height: 800 } }));
await stranger.goto(await page.getByRole("link", { name: "status page" }).evaluate((a) => a.href));
report("status", await stranger.locator(".written").allTextContents());
await shot(stranger, "incident-status");
report("complaints", [...page.complaints, ...stranger.complaints]);
await browser.close();

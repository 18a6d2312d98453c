// Somebody follows a link from another site, and types into forms that they then leave.
import { context, open, path, signIn, browser, shot } from "./browser.mjs";
import { report as fact, params } from "../clients/lib.mjs";

const c = await context({});
const page = await open(c);
await signIn(page, params.signIn);
const at = (address) => `${params.console}${address}${address.includes("?") ? "&" : "?"}org=${params.org}`;
const field = (name) => page.locator(`main form [name="${name}"]`).first();
const stored = () => page.evaluate(() => JSON.stringify(sessionStorage));
const password = "purple tractor sings oddly";

await page.goto(`${params.console}/account`);
await page.locator('form[action="/account/address"] [name="email"]').fill("ann@example.com");
await page.locator('form[action="/account/address"] button').click();
await page.locator('form[action="/account/password"] [name="password"]').fill(password);
fact("a password is in a draft", (await stored()).includes(password));
await page.locator('form[action="/account/password"] button').click();

await page.goto(`${params.wiki}/?to=${encodeURIComponent(at("/devices/types"))}`);
await page.getByRole("link").click();
await page.waitForURL((url) => url.pathname === "/devices/types");
fact("a link from a wiki opens", await page.locator("h1").textContent().then((text) => /types/i.test(text)));

await page.goto(at("/automations/form"));
await field("name").fill("Evening light");
await field("when").selectOption("monthly");
await field("monthly").waitFor();
fact("after a choice", await field("name").inputValue());

await page.goto(at("/contacts"));
await page.goBack();
await page.locator(".draft").waitFor();
fact("after Back", await field("name").inputValue());
await shot(page, "draft");
await page.getByRole("button", { name: "Discard them" }).click();
await page.reload();
fact("after discarding", await field("name").inputValue());

await page.goto(at("/settings"));
await field("name").fill("Cold rooms");
await c.clearCookies();
await page.locator('form[action="/settings"] button').first().click();
await shot(page, "session-ended");
await field("email").fill("ann@example.com");
await field("password").fill(password);
await page.getByRole("button", { name: "Sign in", exact: true }).click();
await page.locator(".draft").waitFor();
fact("after signing in again", [path(page), await field("name").inputValue()]);
await page.locator('form[action="/settings"] button.primary').click();
fact("after saving", [await page.locator(".draft").count(), (await stored()).includes("Cold rooms"), await field("name").inputValue()]);

const other = await open(c);
await other.goto(at("/settings"));
await other.locator('form[action="/settings"] [name="name"]').fill("Warm rooms");
await other.locator('form[action="/settings"] button.primary').click();
await field("name").fill("Hot rooms");
await page.locator('form[action="/settings"] button.primary').click();
await shot(page, "conflict");
fact("a conflict", [await page.locator(".wrong").textContent(), await field("name").inputValue()]);

await page.getByRole("button", { name: "Sign out" }).click();
fact("after signing out", (await stored()).includes("Hot rooms"));
await browser.close();

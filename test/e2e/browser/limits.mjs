// A person looks at the limits of an organisation.
import { params, report } from "../clients/lib.mjs";
import { browser, context, open, path, signIn, shot } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
await signIn(page, params.signIn);
await page.getByRole("link", { name: "Organisation", exact: true }).click();
await page.getByRole("link", { name: "Limits", exact: true }).click();
await page.getByRole("heading", { level: 1 }).waitFor();
report("page", [path(page), await page.locator("main h2").count()]);
report("used", await page.locator("tr", { has: page.locator("th", { hasText: "org.connections" }) }).locator("td").first().textContent());
await shot(page, "limits");
await page.setViewportSize({ width: 360, height: 800 });
report("too wide", await page.evaluate(() => document.documentElement.scrollWidth > innerWidth));
await shot(page, "limits-narrow");
await page.setViewportSize({ width: 1280, height: 900 });
await page.getByRole("link", { name: "Overview", exact: true }).click();
await page.locator("#devices").waitFor();
await page.getByRole("link", { name: "sensor-1" }).first().click();
await page.getByRole("heading", { level: 1, name: "sensor-1" }).waitFor();
await page.locator(".tabs").getByRole("link", { name: "Limits" }).click();
await page.getByRole("heading", { name: "Limits reached" }).waitFor();
report("of a device", [path(page), await page.locator("tr", { has: page.locator("th", { hasText: /^client.queue$/ }) }).locator("td").allTextContents().then((all) => all.slice(0, 2))]);
await shot(page, "device");
await page.setViewportSize({ width: 360, height: 800 });
report("device too wide", await page.evaluate(() => document.documentElement.scrollWidth > innerWidth));
report("complaints", page.complaints);
await browser.close();

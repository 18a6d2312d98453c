// An administrator looks at one good place for backups, and one whose drill failed.
import { params, report } from "../clients/lib.mjs";
import { browser, context, open, signIn, shot } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
await signIn(page, params.signIn);
await page.goto(new URL("/backups", params.console).href);
report("states", await page.locator("table .badge").allTextContents());
report("reason", await page.getByText("<b>a chunk is damaged").count());
await page.getByLabel("Keep all backups forever").check();
await page.getByRole("button", { name: "Save" }).click();
await page.locator("#done").waitFor();
report("forever", await page.getByText("keeps all of them").count());
await shot(page, "backups");
await page.setViewportSize({ width: 360, height: 800 });
report("too wide", await page.evaluate(() => document.documentElement.scrollWidth > innerWidth));
await browser.close();

// Takes one picture of the console for the manual.
import { params } from "../clients/lib.mjs";
import { browser, context, open, signIn } from "../browser/browser.mjs";

const { Path, Click, Select, Width, Height } = params.picture;
const page = await open(await context({ colorScheme: "light", reducedMotion: "reduce", viewport: { width: Width, height: Height } }));
await signIn(page, params.signIn);
await page.goto(params.console + Path);
for (const name of Click ?? []) {
  await page.locator("main").getByRole("link", { name }).first().click();
  await page.waitForLoadState();
}
if (Select) {
  await page.waitForTimeout(6000); // every device has sent something
  await page.locator("main").getByText(Select, { exact: true }).first().click();
  await page.waitForTimeout(15000);
}
await page.mouse.move(0, 0);
await page.waitForTimeout(2500); // for plots and live values
await page.screenshot({ path: params.file });
await browser.close();

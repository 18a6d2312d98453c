// An administrator sets up backups from the overview, with no terminal.
import { params, report } from "../clients/lib.mjs";
import { browser, context, open, signIn, shot } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
const press = (name) => page.getByRole("button", { name, exact: true }).click();

await signIn(page, params.signIn);
await page.getByRole("link", { name: "Set up backups" }).click();
await press("Create the key");
await shot(page, "backup-key");
const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Download key.txt" }).click()]);
await download.saveAs(params.key);
await page.getByLabel("I have saved the key").check();
await press("Continue");
const place = page.locator("[name=address]");
await place.fill(`${params.place}/missing`);
await press("Make the first backup");
report("wrong", await page.locator('[aria-invalid="true"]').evaluateAll((all) => all.map((field) => field.name)));
await shot(page, "backup-place");
await place.fill(params.place);
await press("Make the first backup");
await page.getByText("The backup is complete.").waitFor();
await shot(page, "backup-done");
await page.goto(params.console);
report("done", await page.locator(".checklist [data-done] strong").allTextContents());
report("complaints", page.complaints.filter((text) => !text.includes("422")));
await browser.close();

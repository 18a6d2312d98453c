// A person is asked whether an application may work in their name, and whether a
// command line may be signed in.
import { context, open, path, signIn, browser, shot } from "./browser.mjs";
import { report as fact, params } from "../clients/lib.mjs";

const c = await context({});
const page = await open(c);

// Another site sends them, and they are not signed in.
await page.goto(params.app);
await page.waitForURL((url) => url.pathname === "/sign-in");
fact("has to sign in", path(page));
await signIn(page, params.signIn);
await page.getByRole("heading", { name: "May Plant dashboard act on your behalf?" }).waitFor();
fact("then is asked at", path(page));
fact("for", await page.locator("#may li").allTextContents());
fact("violations", await page.evaluate(() => window.violations));
await shot(page, "authorize");
await page.getByRole("button", { name: "Refuse" }).click();
await page.waitForURL((url) => url.pathname === "/callback");
fact("refused", await page.locator("body").textContent());

// Again, signed in now.
await page.goto(params.app);
await page.getByRole("button", { name: "Allow" }).click();
await page.waitForURL((url) => url.pathname === "/callback");
fact("allowed", await page.locator("body").textContent());

await page.goto(params.device);
fact("code", await page.locator("#code").textContent());
await shot(page, "device");
await page.getByRole("button", { name: "Approve" }).click();
fact("done", await page.locator("#done").textContent());
await shot(page, "device-done");
await page.goto(params.device);
fact("a second time", await page.locator("#why").textContent());
await shot(page, "device-again");
await page.setViewportSize({ width: 360, height: 700 });
await page.goto(new URL("/compliance", params.console).href + "?org=" + params.org);
fact("report", await page.locator("#total").textContent().then((s) => s.replace(/\s+/g, " ").trim()));
await shot(page, "compliance-narrow");
await browser.close();

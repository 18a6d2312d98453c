// An operator pushes a file, hands out a link, previews and starts a rollout, and watches a device fail.
import { params, report } from "../clients/lib.mjs";
import { add, browser, context, open, section, shot, signIn, unfold } from "./browser.mjs";

const at = (path) => new URL(path, params.console).href;
const page = await open(await context({ colorScheme: "light" }));
const press = (name) => page.getByRole("button", { name, exact: true }).click();
await signIn(page, params.signIn);

await page.getByRole("link", { name: "Firmware", exact: true }).click();
await add(page, "Add a version");
await page.fill("[name=name]", "firmware");
await page.fill("[name=version]", "2.4.0");
await page.setInputFiles("[name=file]", { name: "firmware.bin", mimeType: "application/octet-stream", buffer: Buffer.alloc(50_000) });
await press("Upload");
await page.waitForSelector("#versions");
await add(page, "Add a download token");
await page.fill("[name=names]", "firmware");
await page.fill("[name=downloads]", "1");
await press("Create token");
const link = (await page.textContent(".secret code")).replace("NAME/VERSION", "firmware/2.4.0");
report("downloads", [(await fetch(link)).status, (await fetch(link)).status]);
await shot(page, "artifacts");

await section(page, "Rollouts");
await add(page, "Add a rollout");
await unfold(page);
await page.fill("[name=devices]", "type sensor");
await page.selectOption("[name=on_failure]", "halt");
await press("Preview");
await page.waitForSelector(".preview");
report("preview", [await page.locator(".preview dd").allTextContents(), await page.locator("table").count()]);
await shot(page, "rollouts");
await press("Start rollout");
await page.waitForSelector("#rollout");

// The page refreshes while the rollout's state stays the same, without getting in the way.
const refreshed = () => page.evaluate(() => new Promise((done) => document.addEventListener("htmx:afterOnLoad", () => done(), { once: true })));
await page.evaluate(() => {
  document.getElementById("rollout").dataset.stale = "";
  document.querySelector("button[value=pause]").focus();
});
await page.waitForSelector("#rollout:not([data-stale])");
report("focus", await page.evaluate(() => document.activeElement.textContent));
await page.getByText("Cancel", { exact: true }).click();
await refreshed();
report("asks", await page.getByRole("button", { name: "Cancel it" }).isVisible());
await page.getByText("Cancel", { exact: true }).click();

const update = at(`/ota/${params.org}/update/firmware`);
const headers = { Authorization: "Basic " + btoa("sensor:sensor-1:" + params.token) };
const offer = await (await fetch(update + "?version=2.3.0", { headers })).json();
await (await fetch(offer.url, { headers })).arrayBuffer(); // a failure before the download is only tried again
await fetch(update, { method: "POST", headers, body: JSON.stringify({ version: "2.4.0", status: "failure", reason: "<b>the partition is too small" }) });
await page.getByRole("cell", { name: "<b>the partition is too small" }).waitFor();
report("devices", await page.locator("table .badge").allTextContents());
await shot(page, "rollout");
await page.setViewportSize({ width: 360, height: 800 });
await shot(page, "rollout-phone");
await press("Resume without failed devices");
await page.getByRole("cell", { name: "Skipped" }).waitFor();
report("resumed", await page.locator("table .badge").allTextContents());
await browser.close();

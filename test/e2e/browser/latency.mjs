// How long a person waits, as the browser itself measures it: from the click to the page
// being there, and from a key to what it changes on the screen.
import { params, report } from "../clients/lib.mjs";
import { browser, context, live, open, signIn } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
await signIn(page, params.signIn);

// spread returns the median and the most.
const spread = (all) => {
  all.sort((a, b) => a - b);
  return [all[all.length >> 1], all.at(-1)].map(Math.round);
};

const pages = [];
const keys = [];
for (let i = 0; i < 4; i++) {
  for (const name of ["Devices", "Server", "Overview"]) {
    await page.getByRole("navigation", { name: "Console" }).getByRole("link", { name, exact: true }).click();
    await page.getByRole("heading", { level: 1 }).waitFor();
    pages.push(await page.waitForFunction(() => performance.getEntriesByType("navigation")[0]?.loadEventEnd).then((h) => h.jsonValue()));
  }
  await live(page);
  await page.evaluate(() => {
    window.slow = [];
    new PerformanceObserver((all) => window.slow.push(...all.getEntries().map((e) => e.duration))).observe({ type: "event", durationThreshold: 16 });
  });
  await page.locator("#search").pressSequentially("sensor");
  keys.push(await page.evaluate(() => new Promise((yes) => setTimeout(() => yes(Math.max(16, ...window.slow)), 100)))); // less than 16 ms is not told
}
report("pages", spread(pages));
report("keys", spread(keys));
report("complaints", page.complaints);
await browser.close();

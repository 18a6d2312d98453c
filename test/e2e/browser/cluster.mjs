// An administrator watches a cluster of three lose a node.
import { params, report } from "../clients/lib.mjs";
import { browser, context, open, signIn, shot } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
await signIn(page, params.signIn);
await page.goto(new URL("/cluster", params.console).href);
await page.getByText("All nodes are up to date").waitFor();
process.kill(params.third, "SIGKILL");
await page.getByText("keepmq cluster remove 3").waitFor();
report("states", await page.locator("[data-label=State]").allTextContents());
report("replicas", [...new Set(await page.locator("[data-label='On nodes']").allTextContents())]);
await shot(page, "cluster");
await page.setViewportSize({ width: 768, height: 1000 });
await shot(page, "cluster-tablet");
await page.setViewportSize({ width: 360, height: 800 });
report("too wide", await page.evaluate(() => document.documentElement.scrollWidth > innerWidth));
await browser.close();

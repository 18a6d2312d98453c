// Every page that somebody can come to by links is looked at: on a phone, a tablet and a
// wide screen, light and dark, with axe-core.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { params, report, step } from "../clients/lib.mjs";
import { browser, context, open, signIn, shot } from "./browser.mjs";

const axe = readFileSync(createRequire(new URL("../clients/", import.meta.url)).resolve("axe-core/axe.min.js"), "utf8");
const widths = [1440, 820, 390];
const most = 200; // pages

// kind returns the route of a page, and which part of the page it shows: pages of
// different devices are one kind.
const routes = params.routes.map((route) => ({ route, is: new RegExp(`^${route.replace("{$}", "").replace(/{[^}]*\.\.\.}/, ".+").replace(/{[^}]*}/g, "[^/]+")}$`), names: route.split("{").length }))
  .sort((a, b) => a.names - b.names);
const kind = (url) => {
  const u = new URL(url);
  const show = u.searchParams.get("show");
  const other = u.searchParams.get("org") === params.plain && params.differ.includes(u.pathname);
  return `${routes.find((r) => r.is.test(u.pathname))?.route ?? "none"}${show ? ` ${show}` : ""}${other ? " with free topics" : ""}`;
};

// file names the pictures of a kind of page.
const file = (name) => name.replace(/[^a-z]+/g, "-").replace(/^-|-$/g, "") || "overview";

// A look is what a browser finds wrong with the page that it shows.
const look = (only) => (page) => page.evaluate(async (rules) => {
  const found = await window.axe.run(document, { resultTypes: ["violations"], ...(rules ? { runOnly: rules } : {}) });
  return found.violations.flatMap((v) => v.nodes.slice(0, 3).map((n) => `${v.id}: ${n.target.join(" ")}: ${n.failureSummary.split("\n")[1]?.trim()}`));
}, only);
const everything = look();
const colours = look(["color-contrast"]);

// collisions returns what sticks out of its box, and a sidebar that needs scrolling.
const collisions = (page) => page.evaluate(() => [
  ...[...document.querySelectorAll("h1, h2, figcaption, .tiles dt, .tiles dd, .count > *, .brief p")].filter((e) => e.scrollWidth > e.clientWidth + 1),
  ...[...document.querySelectorAll("body:not(.manual) .side")].filter((e) => e.scrollHeight > e.clientHeight),
].map((e) => `"${e.textContent.trim().slice(0, 40)}" does not fit at ${innerWidth}`));

// unfoldAll opens the forms behind buttons, and their folds. It returns how many those were.
const unfoldAll = () => [...document.querySelectorAll("details:is(.add, .fold):not([open])")].map((fold) => (fold.open = true)).length;

// coveredTitles returns the panels whose tools lie over their title. Without a mouse, those are always shown.
async function coveredTitles(signedIn) {
  const phone = await open(await context({ viewport: { width: 390, height: 1600 }, isMobile: true, hasTouch: true, storageState: await signedIn.storageState() }));
  await phone.goto(new URL(params.dashboard, params.console).href);
  await phone.locator(".panel-tools .button").first().waitFor();
  if (await phone.evaluate(() => matchMedia("(hover: hover)").matches)) return ["the phone has a mouse"];
  if (params.shots) await phone.screenshot({ path: `${params.shots}/dashboard-touch.png` }); // a picture of the whole page would end the emulation
  return phone.locator(".panel > header").evaluateAll((all) => all.filter((header) => {
    const [title, tools] = [header.querySelector("h2"), header.querySelector(".panel-tools")].map((e) => e.getBoundingClientRect());
    return title.right > tools.left && title.bottom > tools.top;
  }).map((header) => `the tools cover the title "${header.querySelector("h2").textContent}"`));
}

const seen = new Set();
const wrong = [];

// check notes what is wrong with the page that is open.
async function check(page, name, status) {
  const note = (what) => wrong.push(`${name}: ${what}`);
  if (status !== 200) note(`status ${status}`);
  for (let width = 320; name === "/{$}" && width <= 1920; width += 64) { // the overview has the tiles
    await page.setViewportSize({ width, height: 900 });
    (await collisions(page)).forEach(note);
  }
  for (const width of widths) {
    await page.setViewportSize({ width, height: 900 });
    const { wide, title } = await page.evaluate(() => ({ wide: document.documentElement.scrollWidth - innerWidth, title: document.title }));
    if (wide > 0) note(`${wide} px wider than a screen of ${width}`);
    (await collisions(page)).forEach(note);
    if (!title) note("no title");
    if (width !== 820) (await everything(page)).forEach((v) => note(`at ${width}: ${v}`));
    await shot(page, `${file(name)}-${width}`);
  }
  if (await page.evaluate(unfoldAll)) {
    const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    if (wide > 0) note(`with its forms open, ${wide} px wider than a phone`);
    (await everything(page)).forEach((v) => note(`with its forms open: ${v}`));
    await shot(page, `${file(name)}-open`);
  }
  await page.emulateMedia({ colorScheme: "dark" });
  (await colours(page)).forEach((v) => note(`dark: ${v}`));
  await shot(page, `${file(name)}-dark`);
  await page.emulateMedia({ colorScheme: "light" });
  [...page.complaints, ...(await page.evaluate(() => window.violations))].forEach(note);
}

// arrive opens an address and returns the status. If that page leads on by itself, it is the status of the next one.
async function arrive(page, url) {
  const response = await page.goto(url);
  if (!response.headers().refresh) return response.status();
  await page.waitForURL((now) => now.href !== response.url());
  return (await page.goto(page.url())).status();
}

// walk looks at one page of each kind that can be reached from some, and is there for
// who asks. It returns the kinds that were asked for.
async function walk(page, from) {
  const tried = new Set();
  const next = [...from];
  while (next.length && tried.size < most) {
    const url = next.shift();
    if (tried.has(kind(url))) continue;
    tried.add(kind(url));
    if (seen.has(kind(url))) continue;
    step(`the page ${kind(url)}`);
    page.complaints.length = 0;
    await page.setViewportSize({ width: widths[0], height: 900 });
    const status = await arrive(page, url);
    const name = kind(page.url()); // it may lead elsewhere
    if (status === 401 || seen.has(name)) continue;
    seen.add(name);
    await check(page, name, status);
    next.push(...await page.evaluate(() => [...document.querySelectorAll("a[href]:not([download])")].map((a) => a.href)
      .filter((h) => h.startsWith(location.origin) && !/\/(api|assets)\/|\.[a-z]+$/.test(new URL(h).pathname))));
  }
  return [...tried];
}

// openWithAxe opens a page in which every document has axe-core. As an init script, it is sent to the browser only once.
async function openWithAxe() {
  const page = await open(await context({ colorScheme: "light", reducedMotion: "reduce" }));
  await page.addInitScript(axe);
  return page;
}

const stranger = await openWithAxe();
const asked = await walk(stranger, [new URL("/sign-in", params.console).href, params.signIn, params.join]);
step("signing in");
const page = await openWithAxe();
await signIn(page, params.signIn);
await page.goto(new URL("/alarms", params.console).href);
await page.locator("#alarms tbody tr").first().waitFor(); // the alarm with the long name
asked.push(...await walk(page, [params.console]));
asked.push(...await walk(page, params.pages.map((p) => new URL(p, params.console).href))); // to which no link led
step("a dashboard on a touch screen");
wrong.push(...await coveredTitles(page.context()));
report("asked", asked);
report("seen", [...seen].sort());
report("wrong", wrong);
step("closing the browser");
await browser.close();

// What the scripts of this folder share: Debian's Chromium, and a page whose
// complaints are collected.
import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { params, patience } from "../clients/lib.mjs";

const require = createRequire(new URL("../clients/", import.meta.url));
const { chromium } = require("playwright-core");
export const mqtt = require("mqtt");

export const browser = await chromium.launch({
  executablePath: params.chromium,
  args: ["--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
    "--disable-sync", "--disable-dev-shm-usage",
    ...(params.v8 ? [`--js-flags=${params.v8}`] : []),
    // Who is trusted: where a certificate is not, there are no passkeys.
    ...(params.spki ? [`--ignore-certificate-errors-spki-list=${params.spki}`] : [])],
});

// context is a browser of its own: nothing is shared with the others.
export async function context(options) {
  const c = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1280, height: 900 }, ...options });
  c.setDefaultTimeout(patience);
  return c;
}

// extended holds the prototypes that awaitLoadAfter has changed.
const extended = new Set();

// awaitLoadAfter makes methods of an object's class return only once their page has loaded.
// By itself, Playwright returns from a click when the next document begins, and from a wait when one element
// of it is there. A count would then see half a page, and a click could come before the page's scripts.
// What those scripts fetch or receive later still needs a wait of its own.
function awaitLoadAfter(object, methods, pageOf) {
  const prototype = Object.getPrototypeOf(object);
  if (extended.has(prototype)) return;
  extended.add(prototype);
  for (const name of methods) {
    const original = prototype[name];
    prototype[name] = async function (...args) {
      const result = await original.apply(this, args);
      await pageOf(this).waitForLoadState("load");
      return result;
    };
  }
}

// open opens a page and collects what it and the browser complain about.
export async function open(c) {
  const page = await c.newPage();
  awaitLoadAfter(page, ["click", "waitForSelector"], (p) => p);
  awaitLoadAfter(page.locator("html"), ["click", "press", "waitFor"], (locator) => locator.page());
  page.complaints = [];
  page.on("console", (m) => ["error", "warning"].includes(m.type()) && page.complaints.push(m.text()));
  page.on("pageerror", (e) => page.complaints.push(String(e)));
  page.on("request", (r) => r.url().startsWith(params.console) || r.url().startsWith("data:") || page.complaints.push(`request to ${r.url()}`));
  await page.addInitScript(() => {
    window.violations = [];
    document.addEventListener("securitypolicyviolation", (e) => window.violations.push(`${e.violatedDirective} ${e.blockedURI}`));
  });
  return page;
}

export const path = (page) => new URL(page.url()).pathname;

// signIn follows a sign-in link and presses its button. Who has no password is asked for
// one then, which is left for later.
export async function signIn(page, url) {
  await page.goto(url);
  await Promise.all([page.waitForNavigation(), page.getByRole("button", { name: "Sign in" }).click()]);
  if (path(page).startsWith("/start")) await page.goto(params.console);
}

export const live = (page) => page.locator('#state[data-state="live"]').waitFor();

// shot keeps a picture of a whole page if KEEPMQ_SCREENSHOTS names a folder. Now and then
// Chromium never answers when it is asked for one. It is asked again then, and no test fails for want of
// a picture: whether the page still works is for the next step to find out.
export async function shot(page, name) {
  for (let i = 0; params.shots && i < 3; i++) {
    try {
      return await page.screenshot({ path: `${params.shots}/${name}.png`, fullPage: true, timeout: patience / 3 });
    } catch (error) {
      if (error.name !== "TimeoutError") throw error;
      console.log(`no picture of ${name} in time`);
    }
  }
}

// section opens a page of the current subject.
export const section = (page, name) => page.getByRole("navigation", { name: "In this section" }).getByRole("link", { name, exact: true }).click();

// add presses a button that opens a form.
export const add = (page, words) => page.locator("details.add:not([open]) > summary", { hasText: words }).click();

// unfold opens the folded settings of the forms that are shown.
export async function unfold(page) {
  const closed = page.locator("details.fold:not([open]) > summary:visible");
  while (await closed.count()) await closed.first().click();
}

// mailWith waits for an e-mail in params.letters that has a text in its subject or in a link.
export async function mailWith(text) {
  for (const end = Date.now() + patience; Date.now() < end; await new Promise((done) => setTimeout(done, 50))) {
    const names = readdirSync(params.letters).filter((name) => name.endsWith(".json"));
    const all = names.map((name) => JSON.parse(readFileSync(`${params.letters}/${name}`, "utf8")));
    const found = all.find((mail) => `${mail.subject} ${mail.links}`.includes(text));
    if (found) return found;
  }
  throw new Error(`no mail about ${text}`);
}

export const mailedLink = async (part) => (await mailWith(part)).links.find((link) => link.includes(part));

// addMailContact starts on the list of contacts. The address's owner confirms on a phone without scripts, whose page is returned.
export async function addMailContact(page, name, address) {
  await page.getByRole("link", { name: "Add a contact" }).click();
  await page.locator("main [name=name]").fill(name);
  await page.getByLabel("E-mail address").fill(address);
  await shot(page, "contact-new");
  await page.getByRole("button", { name: "Add the contact" }).click();
  await page.getByText("its address is not confirmed yet").waitFor();
  const phone = await open(await context({ viewport: { width: 360, height: 640 }, javaScriptEnabled: false }));
  await phone.goto(await mailedLink("/confirm-contact/"));
  await shot(phone, "contact-confirm");
  await phone.getByRole("button", { name: "Confirm" }).click();
  await phone.getByText(`${address} is confirmed`).waitFor();
  return phone;
}

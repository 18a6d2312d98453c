// Somebody works with one topic of the tree, and looks at the clients that receive it.
import { createRequire } from "node:module";
import { call, event, params, report } from "../clients/lib.mjs";
import { browser, context, live, mqtt, open, shot, signIn } from "./browser.mjs";

const axe = createRequire(new URL("../clients/", import.meta.url))("axe-core").source;
const topic = "site/hall & yard/state";
const desktop = { width: 1280, height: 720 };
const phone = { width: 390, height: 700 };

async function connect(clientId, filter) {
  const login = { clientId, username: "plant1/ann", password: params.password, clean: false, reconnectPeriod: 0 };
  const c = mqtt.connect(`mqtts://localhost:${params.port}`, login);
  await event(c, "connect");
  await call("subscribe", (cb) => c.subscribe(filter, { qos: 1 }, cb));
  return c;
}

const page = await open(await context({ viewport: desktop, reducedMotion: "reduce" }));
const button = (name) => page.getByRole("button", { name, exact: true });
const wrong = [];

async function look(name) {
  await page.evaluate(axe);
  for (const [size, colorScheme] of [[phone, "dark"], [desktop, "light"]]) {
    await page.setViewportSize(size);
    await page.emulateMedia({ colorScheme });
    wrong.push(...await page.evaluate(async () => (await window.axe.run(document)).violations.map((v) => `${v.id}: ${v.nodes[0].target}`)));
    if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) wrong.push(`${name} is too wide`);
    await shot(page, `${name}-${colorScheme}`);
  }
}

// checkModules runs in the page.
async function checkModules() {
  const { diff } = await import("/assets/diff.js");
  let seed = 70;
  const random = (n) => (seed = (seed * 48271) % 2147483647) % n;
  let badDiffs = 0;
  for (const most of [...Array(300).fill(12), 30_000]) {
    const [before, after] = [0, 1].map(() => Array.from({ length: random(most) }, () => "x".repeat(random(4))).join("\n"));
    const without = (left) => diff(before, after).filter(([mark]) => mark !== left).map(([, text]) => text).join("\n");
    if (without("+") !== before || without("-") !== after) badDiffs++;
  }
  // The chosen topic keeps hundreds of messages, also on a full page (thomasnordquist/MQTT-Explorer#909).
  const { TopicTree } = await import("/assets/topic-tree.js");
  const tree = new TopicTree(0);
  const payload = new Uint8Array(4096);
  for (let i = 0; i < 6000; i++) tree.add({ topic: `flood/${i % 200}`, payload }, 0);
  const level = tree.add({ topic: "chosen", payload }, 0);
  tree.watch(level);
  for (let i = 0; i < 600; i++) tree.add({ topic: "chosen", payload }, 0);
  return { badDiffs, kept: level.history.length };
}

await (await connect("<b>archive", "site/#")).endAsync();
const lamp = await connect("lamp", "$share/lamps/site/+/state");
const send = (name, payload, retain = false) => call("publish", (cb) => lamp.publish(name, payload, { qos: 1, retain }, cb));
const state = (digit) => `{"celsius": 21.50, "serial": 1844674407370955161${digit}, "note": "<img src=x>"}`;
await signIn(page, params.signIn);
await page.goto(new URL("/topics?org=plant1", params.console).href);
await live(page);
await send(topic, state(4), true);
await send(topic, state(5));
await page.getByRole("treeitem", { name: /hall/ }).click();
await page.locator("#changes ins").waitFor();
report("changes", await page.locator("#changes :is(del, ins)").allTextContents());

// A chosen message stays while others arrive.
const recent = page.locator("#recent button");
await recent.last().click();
await send(topic, state(6));
await page.locator("#payload", { hasText: "551616" }).waitFor();
report("pinned", [await recent.count(), await page.locator("#changes-note").textContent()]);
await button("Follow the latest").click();

const seen = [];
for (const [i, size] of [phone, desktop].entries()) {
  await page.setViewportSize(size);
  await page.locator("#numbers button").first().click();
  const box = await page.locator("#plots figure").boundingBox();
  seen.push(box.y >= 0 && box.y + box.height <= size.height);
  if (i === 0) await page.locator("#plots button").click();
}
report("plot seen", seen);

// published returns what the lamp gets after a click.
async function published(name) {
  const got = new Promise((resolve) => lamp.once("message", (_, payload) => resolve(String(payload))));
  await button(name).click();
  await page.locator("#sent:not(:empty)").waitFor();
  return got;
}
await page.getByText("Publish to this topic").click();
await button("Edit the latest").click();
await look("topic");
report("published", await published("Publish") === state(6));

// People do not expect that clearing sends a message (thomasnordquist/MQTT-Explorer#282).
page.once("dialog", (dialog) => dialog.dismiss());
await button("Clear retained message").click();
let question;
page.once("dialog", (dialog) => {
  question = dialog.message();
  dialog.accept();
});
report("cleared", [await published("Clear retained message"), question.includes("Subscribers get an empty message")]);
await page.locator("#tree .retained").waitFor({ state: "detached" });

// What is cut is marked (thomasnordquist/MQTT-Explorer#836).
for (const end of "ab") await send("large", "x".repeat(70_000) + end);
await page.getByRole("treeitem", { name: /large/ }).click();
await page.locator("#recent-count", { hasText: /^2 / }).waitFor();
report("large", await page.locator("#changes-note").textContent());
report("draft", await page.locator("#publish textarea").inputValue());
report("modules", await page.evaluate(checkModules));

async function follow(name, address) {
  await page.getByRole("link", { name, exact: true }).click();
  await page.waitForURL(address);
}
await page.getByRole("treeitem", { name: /hall/ }).click();
await follow("Who receives this topic", /receivers/);
report("receivers", await page.locator("tbody tr", { hasText: "ann ·" }).locator(".badge").allTextContents());
await look("receivers");
await follow("<b>archive", /clients\/one/);
report("client", await page.locator('h1, dt:text-is("Waiting") + dd, .subscriptions th code').allTextContents());
await page.goBack();
await follow("lamp", /clients\/one/);
await look("client");
report("wrong", wrong);
report("complaints", page.complaints);
lamp.end(true);
await browser.close();

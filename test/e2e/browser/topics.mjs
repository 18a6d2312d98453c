// The part of live.mjs in which somebody explores the tree of topics.
import { report } from "../clients/lib.mjs";
import { live, shot } from "./browser.mjs";

// checkBounds runs in the page, and gives the tree what a flood would.
async function checkBounds() {
  const { TopicTree, first, limits } = await import("/assets/topic-tree.js");
  const bytes = (text) => new TextEncoder().encode(text);
  const tree = new TopicTree(0);
  const state = tree.add({ topic: "/a", payload: bytes("r"), retain: true }, 0);
  for (let i = 0; i < 900; i++) tree.add({ topic: "/a", payload: bytes("live") }, i * 100);
  const rate = tree.rate(state, 90_000);
  const kept = new TextDecoder().decode(state.retained.bytes);
  tree.add({ topic: "/a", payload: bytes(""), retain: true }, 90_000);
  const payload = new Uint8Array(1024);
  for (let i = 1; i < limits.topics + 5; i++) tree.add({ topic: `flood/${i}`, payload }, 90_000);
  const { last } = tree.byName.get("flood/99999");
  const [top] = tree.root.children.values();
  return {
    rate, kept, deleted: state.retained === null, empty: [top.name, ...top.children.keys()],
    topics: tree.root.topics, ignored: tree.ignored, cut: last.size === 1024 && last.bytes.length < 100,
    first: first([9, 8, 7, 6, 5, 4, 3, 0, 10, 2, 1], 3, (a, b) => a - b),
  };
}

export async function exploreTopics(page, send, look) {
  await page.getByRole("link", { name: "Topics", exact: true }).click();
  await live(page);
  const names = () => page.locator("#tree .name").allTextContents();
  await send("cold-10", "1");
  await send("<b>", "<img src=x>");
  await send("cold-2", '{"t.env": {"c": 1.50}, "quoted": "12", "serial": 18446744073709551615, "door": "ON", "text": "x"}');
  await page.getByRole("treeitem", { name: /cold-2/ }).waitFor();
  report("tree", await names());

  // With the keyboard alone, down to cold-2.
  await page.getByRole("tree").focus();
  for (const key of ["Home", "ArrowRight", "ArrowDown", "ArrowDown"]) await page.keyboard.press(key);
  report("numbers", await page.locator("#numbers button").allTextContents());
  report("digits", (await page.locator("#payload").textContent()).includes("18446744073709551615"));

  await page.locator("#numbers").getByRole("button", { name: /t\.env/ }).click();
  await send("cold-2", '{"t.env": {"c": 2.5}}');
  const value = page.locator("#plots .value").filter({ hasText: "2.5" });
  await value.waitFor();
  report("plot", [await page.locator("#plots strong").textContent(), await value.textContent()]);
  report("topics wrong", await look());
  await shot(page, "topics");

  await page.getByLabel("Search topics").fill("COLD-1 sensor");
  report("search", await names());
  await page.getByLabel("Search topics").fill("");
  await page.getByRole("tree").focus();
  for (const key of ["ArrowLeft", "ArrowLeft"]) await page.keyboard.press(key);
  report("collapsed", (await names()).length);
  report("bounds", await page.evaluate(checkBounds));
}

// An upload breaks off halfway, and the page sends only the rest. Then an operator makes a gateway token.
import { params, report } from "../clients/lib.mjs";
import { add, browser, context, open, shot, signIn } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
const press = (name) => page.getByRole("button", { name, exact: true }).click();
await signIn(page, params.signIn);
await page.goto(new URL("/artifacts", params.console).href);

const offsets = [];
await page.exposeFunction("noteOffset", (offset) => offsets.push(offset));
await page.evaluate(() => {
  const send = window.fetch;
  window.fetch = async (url, request) => {
    if (!request?.body) return send(url, request);
    if ((await noteOffset(new URL(url, location).searchParams.get("offset"))) > 1) return send(url, request);
    await send(url, { ...request, body: request.body.slice(0, 100_000) });
    throw new TypeError("the connection broke");
  };
});
await add(page, "Add a version");
await page.fill("[name=name]", "firmware");
await page.fill("[name=version]", "1");
await page.setInputFiles("[name=file]", { name: "firmware.bin", mimeType: "application/octet-stream", buffer: Buffer.alloc(200_000) });
await press("Upload");
await page.waitForSelector("#versions");
report("offsets", offsets);

await add(page, "Add a gateway token");
await page.fill("[name=devices]", "type sensor");
await press("Create gateway token");
const headers = { Authorization: "GatewayToken " + (await page.textContent(".secret code")) };
report("poll", (await fetch(new URL(`/hawkbit/${params.org}/controller/v1/sensor-1`, params.console), { headers })).status);
await shot(page, "uploads");

await page.click("#uploads summary");
await press("Discard it");
await page.waitForSelector("#uploads", { state: "detached" });
await browser.close();

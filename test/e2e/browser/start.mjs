// Somebody comes with the link that the first start printed, and sees a device's first
// message.
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { within, params, report } from "../clients/lib.mjs";
import { browser, context, open, path, shot } from "./browser.mjs";

const page = await open(await context({ colorScheme: "light" }));
const title = () => page.locator("h1").textContent();
let steps = 0;
const press = async (name) => {
  await shot(page, `${++steps}`);
  await page.getByRole("button", { name, exact: true }).click();
};

await page.goto(params.signIn);
await press("Sign in");
await page.getByLabel("Your name").fill("Ann");
await page.getByLabel("E-mail address").fill("ann@example.com");
await page.getByLabel(/^Password/).fill("password12");
await press("Continue");
report("a password that all know", await page.locator("#why").isVisible());
report("kept meanwhile", await page.getByLabel("E-mail address").inputValue());
await page.getByLabel(/^Password/).fill("purple tractor sings oddly");
await press("Continue");
report("then", [path(page), await title()]);
await shot(page, "factor");
await page.getByRole("link", { name: "Not now" }).click();
await page.getByRole("heading", { name: "New device" }).waitFor();
await page.getByRole("textbox").first().fill("greenhouse");
await press("Create");
await page.locator("#first[data-ready]").waitFor();
report("waits", [path(page), await page.locator("#first-state").textContent()]);

// What the page shows is run as it stands.
writeFileSync(`${params.folder}/ca.pem`, await (await page.request.get(new URL("/api/v1/ca.pem", params.console).href)).body());
const line = await page.locator('[data-kit="mosquitto_pub"] code').last().textContent();
const shell = spawn("sh", ["-c", line], { cwd: params.folder, stdio: "inherit" });
report("exit code", await within(new Promise((yes) => shell.once("close", yes)), "mosquitto_pub"));
await page.locator('#first-state[data-state="live"]').waitFor();
report("shows", await page.locator("#first-fields").innerText());
await shot(page, "first-message");

// The secret was for that page only.
const token = /-P (\S+)/.exec(line)[1];
await page.reload();
report("after a reload", [path(page), (await page.content()).includes(token)]);
await page.goBack();
report("after going back", (await page.content()).includes(token));

await page.goto(params.console);
report("the overview", await title());
const last = page.locator('[data-source="sensor/greenhouse"] dd');
for (let i = 0; i < 100 && !await last.count(); i++) await page.reload(); // until the history has it
report("last value", await last.textContent());
await page.getByRole("link", { name: "greenhouse" }).first().click();
await page.getByRole("heading", { level: 1, name: "greenhouse" }).waitFor();
await page.locator("#board").getByText(/21\.5\s*°C/).filter({ visible: true }).first().waitFor();
await page.goto(params.console);
report("asks for a password", await page.getByText("need a password to sign in again").count());
await shot(page, "overview");
report("presses", steps);
report("complaints", [...page.complaints.filter((c) => !c.includes("422")), ...(await page.evaluate(() => window.violations))]);
await browser.close();

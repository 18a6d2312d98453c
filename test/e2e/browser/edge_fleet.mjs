// An owner creates a fleet, sets a variable, sees a bad revision halt, goes back, and imports a register map.
import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import { params, report } from "../clients/lib.mjs";
import { add, browser, context, open, section, shot, signIn, unfold } from "./browser.mjs";

const axe = createRequire(new URL("../clients/", import.meta.url))("axe-core").source;
const page = await open(await context({ colorScheme: "light" }));
const wide = [], findings = [];
const press = (name) => Promise.all([page.waitForNavigation(), page.getByRole("button", { name, exact: true }).click()]);
const sees = (text) => page.getByText(text).first().waitFor();

async function look(name) {
  await page.evaluate(axe);
  findings.push(...(await page.evaluate(async () => (await window.axe.run()).violations.map((v) => `${v.id}: ${v.nodes[0].html}`))));
  await shot(page, name);
  await page.setViewportSize({ width: 360, height: 800 });
  await shot(page, `${name}-narrow`);
  if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) wide.push(name);
  await page.setViewportSize({ width: 1280, height: 900 });
}

const agent = spawn(params.program, ["edge", "--until-eof", "--dir", params.dir, "--broker", `localhost:${params.port}`,
  "--server", params.console, "--ca", params.ca, "--token-stdin"], { stdio: ["pipe", "ignore", "ignore"] });
process.on("exit", () => agent.kill("SIGKILL"));
agent.stdin.write(`${params.token}\n`);

await signIn(page, params.signIn);
const device = page.getByRole("link", { name: "sensor:sensor-1" });
for (let i = 0; i < 500 && !(await device.count()); i++) await page.goto(new URL("/edge", params.console).href);
await section(page, "Edge fleets");
await add(page, "Add a fleet");
const template = page.locator("textarea[name=text]");
await template.fill("backlog: ${order}\n");
await page.getByLabel("Name", { exact: true }).fill("sensors");
await page.locator("[name=devices]").fill("type sensor");
await page.getByLabel("Wait between phases").fill("0s");
await press("Check");
await sees("1 cannot get it");
await look("fleet-check");

await unfold(page);
await page.locator("select[name=skip_invalid]").selectOption("yes");
await press("Roll out");
await add(page, "Set variables");
await page.getByLabel("Rows from a spreadsheet").fill("device\torder\nsensor-1\tin-order\n");
await press("Set variables");
await sees("1 of 2 devices run revision 1");

await template.fill("backlog: ${order}\nsources: [{name: m, address: 'mqtts://localhost:1', ca_file: none.pem, points: [{name: t, topic: <b>}]}]\n");
await press("Roll out");
await sees("It rolled back");
await look("fleet-halted");
await page.getByText("Back to revision 1").click();
await press("Go back");
await sees("1 of 2 devices run revision 3");

await device.click();
await page.locator("textarea[name=variables]").fill("order = sideways");
await press("Save variables");
await sees("It cannot get the fleet's configuration");
await page.getByLabel("YAML").fill("sources: []");
await press("Check and send");
await look("fleet-device");
await page.getByLabel("YAML").fill("sources:\n  - {name: unsaved, address: 'modbus://127.0.0.1:1', points: [{name: p, coil: 0}]}");
await page.getByText("Import a Modbus register map").click();
await page.locator("textarea[name=csv]").fill("Register\tName\tScale\n40011\t<b>Energy</b>\t0,01\n");
await page.locator("input[name=address]").fill("modbus://127.0.0.1:1");
await press("Import");
await sees("as most manuals count, holding 10");
await unfold(page);
await page.locator("select[name=numbering]").selectOption("40001");
await press("Import");
await sees(/name: unsaved[^]*name: b_Energy_b, holding: 10, scale: 0.01/);
await look("edge-import");
await page.getByText("Hand it to the fleet").click();
await press("Hand it over");
await section(page, "Edge fleets");
await look("fleets");
await page.getByRole("link", { name: "sensors", exact: true }).click();
await sees("Invalid 1");
await page.getByText("Delete", { exact: true }).click();
await press("Delete the fleet");
await sees("No fleets yet");

report("complaints", page.complaints);
report("too wide", wide);
report("axe", findings);
await browser.close();
process.exit();

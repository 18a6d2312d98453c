// An owner configures an edge agent and consents to a tunnel; a technician opens its local page.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { params, report } from "../clients/lib.mjs";
import { browser, context, open, signIn, shot, section } from "./browser.mjs";

const axe = createRequire(new URL("../clients/", import.meta.url))("axe-core").source;
const page = await open(await context({ colorScheme: "light" }));
const wide = [], findings = [];
const press = (name) => Promise.all([page.waitForNavigation(), page.getByRole("button", { name, exact: true }).click()]);

async function look(name) {
  await page.evaluate(axe);
  findings.push(...(await page.evaluate(async () => (await window.axe.run()).violations.map((v) => `${v.id}: ${v.nodes[0].html}`))));
  await shot(page, name);
  await page.setViewportSize({ width: 360, height: 800 });
  await shot(page, `${name}-narrow`);
  if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) wide.push(name);
  await page.setViewportSize({ width: 1280, height: 900 });
}

// edge starts "keepmq edge", and returns a function that waits for its output.
function edge(token, ...args) {
  const child = spawn(params.program, ["edge", ...args, "--server", params.console, "--ca", params.ca, "--token-stdin"]);
  process.on("exit", () => child.kill("SIGKILL"));
  child.stdin.write(`${token}\n`);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => child.emit("output", (output += data)));
  return async (pattern) => {
    while (!pattern.test(output)) await once(child, "output");
    return output.match(pattern)[1];
  };
}

const broken = createServer((c) => c.destroy()).listen(0, "127.0.0.1");
await once(broken, "listening");
const target = `127.0.0.1:${broken.address().port}`;
execFileSync(params.program, ["edge", "password", "--dir", params.dir], { input: "at the machine", stdio: "pipe" });
const agent = edge(params.token, "--until-eof", "--dir", params.dir, "--broker", `localhost:${params.port}`, "--allow", target, "--page", "127.0.0.1:0");

async function send(text, outcome) {
  await page.getByLabel("YAML").fill(text);
  await press("Check and send");
  await page.getByText(outcome).first().waitFor();
}

await signIn(page, params.signIn);
await agent(/uplink: connected/);
const device = page.getByRole("link", { name: "sensor:sensor-1" });
for (let i = 0; i < 500 && !(await device.count()); i++) await page.goto(new URL("/edge", params.console).href);
await device.click();
const pump = `sources:\n  - name: pump\n    address: modbus://${target}\n    points:\n      - {name: pressure, holding: 0}\n`;
await send(pump, "applied");
await send(`${pump}  - {name: hall, address: "mqtts://localhost:${broken.address().port}", ca_file: ca.pem, points: [{name: t, topic: <b>}]}\n`, "rolled back");
report("compared", await page.locator(".side-by-side h2").allTextContents());
await look("edge-device");

await section(page, "Remote access");
await page.getByLabel("An owner's consent").selectOption("true");
await press("Save");
const user = edge(params.app.Token, "connect", "sensor-1", target, "--key", params.app.Key, "--reason", "<b>Ticket 812");
await user(/Waiting/);
await page.reload();
await page.getByText("<b>Ticket 812").waitFor();
await look("tunnels");
await press("Approve");
await user(/leads to/);
await press("Close");
await user(/revoked by/);
report("complaints", page.complaints);

await device.click();
await send(`sauces: [] # ${"x".repeat(20_000)}`, 'unknown key "sauces"');

await page.goto(await agent(/url=(\S+) /));
await page.getByLabel("Password").fill("at the machine");
await page.getByRole("button", { name: "Sign in" }).click();
await page.getByText("memory.percent").waitFor();
await look("edge-local");
await page.getByRole("button", { name: "Sign out" }).click();
await page.getByLabel("Password").waitFor();

report("too wide", wide);
report("axe", findings);
await browser.close();
process.exit();

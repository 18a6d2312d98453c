// Does the numbered lists of docs/tutorial.md in the console, for tutorial_test.go.
// Each line on standard input starts the next list. A line of JSON then says which labels and values the list used.
import { createInterface } from "node:readline";
import { params, step } from "../clients/lib.mjs";
import { browser, context, mailedLink, mailWith, open } from "../browser/browser.mjs";

const address = "you@example.com";
const page = await open(await context({ colorScheme: "light" }));
const main = page.locator("main");

// used is the answer for the current list.
let used;

// label notes words that the list must have in bold.
function label(words) {
  used.labels.push(words);
  return words;
}

// shown notes a value that the list must have as code.
function shown(value) {
  used.values.push(value);
  return value;
}

// control finds the link, the button or the fold that has exactly these words.
function control(words, on = page) {
  const named = { name: label(words), exact: true };
  const fold = on.locator("summary").filter({ hasText: new RegExp(`^\\s*${words}\\s*$`) });
  return on.getByRole("link", named).or(on.getByRole("button", named)).or(fold).filter({ visible: true }).first();
}

async function choose(...path) {
  for (const words of path) await control(words).click();
}

// field finds a form's field by its label, which may end in "optional" or in a remark in brackets.
function field(words) {
  const caption = page.locator("span", { hasText: new RegExp(`^${label(words)}( optional| \\(.*\\))?$`) });
  return main.locator("label:visible", { has: caption }).locator("input, select").first();
}

// after finds the part of an alarm rule's sentence that follows a word.
const after = (word) => main.locator(`.sentence > b:text-is("${label(word)}") + *`);

const see = (text) => main.getByText(text).filter({ visible: true }).first().waitFor();

async function download(words, file) {
  const [started] = await Promise.all([page.waitForEvent("download"), choose(words)]);
  await started.saveAs(`${params.folder}/${file}`);
}

async function signIn() {
  await page.goto(params.signIn);
  await choose("Sign in");
  await field("Your name").fill("Ann");
  await field("E-mail address").fill(address);
  await field("Password").fill("purple tractor sings oddly");
  await choose("Continue", "Not now", "Later");
}

async function addDevice() {
  await choose("Devices", "Add a device");
  await field("Name").fill(shown("kitchen"));
  await field("Type").fill(shown("fridge"));
  await choose("Add device");
  await download("ca.pem", "ca.pem");
  await page.locator("#first[data-ready]").waitFor(); // the page is listening for the first message
  used.command = await page.locator('[data-kit="mosquitto_pub"] pre').innerText();
}

async function seeReading() {
  await see(label("It works: this just arrived"));
  await choose("Go to kitchen");
  await see(new RegExp(shown("21.5 °C").replace(" ", "\\s*")));
}

async function addPanel(kind) {
  // Each change fetches a preview, which also renews the form's choices.
  const previewed = () => page.locator("#panel-form:not([aria-busy])").waitFor();
  await choose("Add panel");
  await page.getByRole("radio", { name: label(kind), exact: true }).check();
  await previewed();
  await field("Devices").selectOption({ label: shown("kitchen") });
  await previewed();
  await field("Channel").selectOption({ label: shown("celsius") });
  await previewed();
  await choose("Save panel");
}

async function makeDashboard() {
  await choose("Dashboards", "Add a dashboard");
  await field("Name").fill(shown("Kitchen"));
  await choose("Create");
  await addPanel("Value");
  await addPanel("Time series");
  await page.locator(".panel").nth(1).waitFor();
}

async function setUpMail() {
  await see(/4\.5\s*°C/); // the dashboard, which is still open, has followed the new reading
  await choose("Server", "Mail server");
  shown("smtp.example.com:587");
  await field("Server").fill(params.smtp);
  await field("User name").fill(address);
  await field("Password").fill("a mail password");
  await field("Sender").fill(address);
  await choose("Send a test");
  await see("has taken the test");
  await choose("Save");
  await see("E-mail goes through");
}

async function addRule() {
  await choose("Alarms", "Add a rule");
  await after("When").locator("input").fill(shown("celsius"));
  await after("of").locator("input").fill(shown("kitchen"));
  const comparison = after("is");
  shown(await comparison.locator("option:checked").textContent());
  await comparison.locator("input").first().fill(shown("8"));
  await after("tell").locator("input").fill(address);
  await field("Name").fill(shown("Too warm"));
  await choose("Create rule");

  const tab = await open(page.context());
  await tab.goto(await mailedLink("/confirm-contact/"));
  await control("Confirm", tab).click();
  await tab.getByText(`${address} is confirmed`).waitFor();
  await tab.close();
}

async function seeAlarm() {
  await choose("Alarms");
  const row = page.locator("#alarms tbody tr", { hasText: shown("Too warm") });
  while (!(await row.count())) await page.reload(); // the step's time limit ends this
  await mailWith("KeepMQ alarm: ");
}

async function makeBackup() {
  await choose("Server", "Backups", "Set up backups", "Create the key");
  await download("Download key.txt", "key.txt");
  await page.getByLabel(label("I have saved the key")).check();
  await choose("Continue");
  await field("Place").fill(`${params.folder}/${shown("backups")}`);
  await choose("Make the first backup");
  await see(label("The backup is complete"));
}

const turns = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
for (const list of [signIn, addDevice, seeReading, makeDashboard, setUpMail, addRule, seeAlarm, makeBackup]) {
  step(`the wait before ${list.name}`);
  if ((await turns.next()).done) throw new Error(`the tutorial has no list for ${list.name}`);
  step(list.name);
  used = { labels: [], values: [] };
  await list();
  console.log(JSON.stringify(used));
}
await browser.close();

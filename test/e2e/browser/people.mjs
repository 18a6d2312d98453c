// People and their e-mails: params.letters is the folder in which letters arrive.
import { readdirSync, readFileSync } from "node:fs";
import { context, open, path, signIn, browser, shot } from "./browser.mjs";
import { report as fact, params, patience } from "../clients/lib.mjs";

const at = (path) => new URL(path, params.console).href;
const title = (page) => page.locator("h1").textContent();

// letter waits for the latest letter with a subject to an address.
async function letter(to, subject) {
  for (const end = Date.now() + patience; Date.now() < end; await new Promise((done) => setTimeout(done, 50))) {
    const all = readdirSync(params.letters).filter((name) => name.endsWith(".json")).sort()
      .map((name) => JSON.parse(readFileSync(`${params.letters}/${name}`, "utf8"))).filter((l) => l.to === to && l.subject === subject);
    if (all.length > 0) return all.at(-1);
  }
  throw new Error(`no letter "${subject}" to ${to}`);
}
// link is the one in a letter that leads to a page, on the server's own port.
const link = (l, prefix) => at(new URL(l.links.find((s) => new URL(s).pathname.startsWith(prefix))).pathname);

const email = "ann@example.com", password = "purple tractor sings oddly", fresh = "seven lamps under water";
const enter = async (page, secret, code) => {
  await page.getByLabel("E-mail address").fill(email);
  await page.getByLabel("Password").fill(secret);
  if (code) await page.getByLabel("Code from the e-mail").fill(code);
  await page.getByRole("button", { name: "Sign in", exact: true }).click();
};

const home = await open(await context());
await signIn(home, params.signIn);
await home.goto(at("/account"));
const address = home.locator('form[action="/account/address"]');
await address.locator("[name=email]").fill(email);
await address.getByRole("button").click();
fact("asked for the address", await home.locator("#done").textContent());
await shot(home, "address");
await home.getByLabel("Code from the e-mail").fill((await letter(email, "Confirm your e-mail address")).code);
await home.getByRole("button", { name: "Confirm the address" }).click();
fact("confirmed", await home.locator("#done").textContent());
await home.getByLabel("New password").fill(password);
await home.getByRole("button", { name: "Set the password" }).click();

const away = await open(await context({ userAgent: "Another browser" }));
await away.goto(at("/sign-in"));
await shot(away, "sign-in");
await enter(away, password);
fact("on a new device", await title(away));
await shot(away, "new-device");
await enter(away, password, "ABCD-EFGH");
fact("a wrong code", await away.locator("#why").textContent());
await enter(away, password, (await letter(email, "Your code for signing in")).code);
await away.waitForURL(at("/"));
fact("with the code", path(away));

const reader = await open(await context({ userAgent: "Another browser", viewport: { width: 390, height: 800 } }));
const news = await letter(email, "New sign-in to your account");
await reader.setContent(news.html);
await shot(reader, "letter");
await reader.goto(link(news, "/disown/"));
await shot(reader, "disown");
await reader.getByRole("button", { name: "It was not me" }).click();
fact("disowned", await title(reader));
await shot(reader, "disowned");
await away.goto(at("/"));
fact("the other session", path(away));

const reset = link(await letter(email, "A new password"), "/reset/");
await reader.goto(reset);
await shot(reader, "reset");
await reader.getByLabel("New password").fill(fresh);
await reader.getByRole("button", { name: "Set the password" }).click();
fact("link for the password", await title(reader));
await reader.goto(at("/sign-in"));
await enter(reader, fresh);
await reader.waitForURL(at("/"));
fact("signed in with it", path(reader));

await away.goto(at("/forgotten"));
await shot(away, "forgotten");
await away.getByLabel("E-mail address").fill("nobody@example.com");
await away.getByRole("button", { name: "Send me a link" }).click();
fact("asked again", (await away.locator("#done").textContent()).startsWith("If this is the confirmed address"));
await shot(away, "forgotten-done");
await away.goto(reset);
fact("used link", (await away.locator("#why").textContent()).includes("was used"));

const bob = await open(await context());
await bob.goto(link(await letter("bob@example.com", "You are invited to an organisation at KeepMQ"), "/join/"));
const invited = await title(bob);
await shot(bob, "join");
await bob.getByLabel("My name is").fill("Bob");
await bob.getByRole("button", { name: "Create an account and join" }).click();
await bob.waitForURL(at("/welcome"));
fact("invited", [invited, path(bob)]);
await shot(bob, "account");
const violations = [];
for (const page of [home, away, reader, bob]) violations.push(...(await page.evaluate(() => window.violations)));
fact("violations", violations);
await browser.close();

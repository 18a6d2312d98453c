// An owner invites somebody, who joins; and looks after their rights, a team and a role.
import { params, report } from "../clients/lib.mjs";
import { add, browser, context, open, path, shot, signIn } from "./browser.mjs";

const at = (path) => new URL(path, params.console).href;

const owner = await open(await context());
await signIn(owner, params.signIn);
await owner.getByRole("link", { name: "People", exact: true }).click();
await owner.getByRole("link", { name: "Invite a member" }).click();
await owner.getByLabel("E-mail address").fill("ann@example.com");
await owner.getByLabel("Role").selectOption("auditor");
await owner.getByRole("button", { name: "Create the link" }).click();
const link = await owner.locator(".secret code").textContent();

const ann = await open(await context({ viewport: { width: 390, height: 800 } }));
await ann.goto(at(new URL(link).pathname));
await ann.getByLabel("My name is").fill("Ann");
await ann.getByRole("button", { name: "Create an account and join" }).click();
await ann.waitForURL(at("/welcome"));
await ann.goto(at("/members"));
report("ann may invite", await ann.getByRole("link", { name: "Invite a member" }).count());
report("too wide", await ann.evaluate(() => document.documentElement.scrollWidth > innerWidth));
await shot(ann, "members-narrow");

await owner.goto(at("/members"));
await shot(owner, "members");
await owner.getByRole("link", { name: "Ann", exact: true }).click();
await owner.getByLabel("Role").selectOption("manager");
await owner.getByRole("button", { name: "Save" }).click();
report("saved", await owner.locator("#done").textContent());
await ann.reload();
report("and then", await ann.getByRole("link", { name: "Invite a member" }).count());
await owner.getByText("Suspend", { exact: true }).first().click();
await shot(owner, "suspend");
await owner.getByRole("button", { name: "Suspend" }).click();
await owner.getByText("suspended", { exact: true }).waitFor();
report("suspended", await owner.getByText("suspended", { exact: true }).count());
await ann.reload();
report("ann sees", await ann.locator("h1").textContent());

// A ticked group and "All devices" exclude each other, and no tick is not all devices.
await owner.goto(at("/groups"));
await add(owner, "Add a group");
await owner.getByLabel("Short name").fill("hall");
await Promise.all([owner.waitForNavigation(), owner.getByRole("button", { name: "Create", exact: true }).click()]);
await owner.goto(at("/members/invite"));
const all = owner.getByLabel("All devices"), hall = owner.getByLabel("hall");
const ticks = async () => [await all.isChecked(), await hall.isChecked()];
await hall.check();
report("group ticked", await ticks());
await shot(owner, "invite-group");
await hall.uncheck();
report("group cleared", await ticks());
await hall.check();
await all.check();
report("all ticked", await ticks());

await owner.goto(at("/teams"));
report("teams", path(owner));
report("complaints", owner.complaints);
await browser.close();

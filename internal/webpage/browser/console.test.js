// Uses the console in headless Chromium, on three real nodes. test/clients runs it, with the variables of page.test.js.
// The steps build on each other.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before } from "node:test";
import { Shop, markup, markupName, until } from "./shop.js";
import { Visit, firstRow, follow, press, shows } from "./visit.js";

/** @import { Page } from "playwright-core" */

const shop = new Shop(process.env.HOLDFAST ?? "holdfast"), visit = new Visit();
/** @type {Page} */
let desk;
/** @type {Page} */
let phone;

/** @param {string} stream */
const messagesIn = async (stream) => JSON.parse(await shop.api("GET", `streams/${stream}`)).state.messages;

before(async () => {
  await shop.open();
  visit.url = shop.url;
  await visit.begin();
  ({ desk, phone } = visit);
});

after(async () => {
  await visit.end();
  await shop.stop();
});

visit.step("a stream's messages are found by page, subject, sequence and time", async () => {
  await shows(desk, "h1", "Overview");
  await follow(desk, "Streams");
  await visit.both("streams", "tbody", "ORDERS");
  await follow(desk, "ORDERS");
  await visit.both("messages", firstRow, '"order":48319');
  assert.match(await phone.locator(firstRow).innerText(), /\d\d:\d\d:\d\d/);
  await follow(desk, "Next page");
  await shows(desk, firstRow, '"order":48269');
  await desk.getByLabel("Order").selectOption("oldest");
  await desk.getByLabel("From sequence").fill("5");
  await desk.getByLabel("Subjects, with").fill("orders.north.*");
  await desk.keyboard.press("Enter");
  await shows(desk, firstRow, '"order":48206');
  await desk.locator("[name=subject]:focus").waitFor();

  const { time } = JSON.parse(await shop.api("GET", "streams/ORDERS/messages/1"));
  const inKolkata = (/** @type {number} */ minutes) => new Date(Date.parse(time) + (330 + minutes) * 60_000).toISOString().slice(0, 16);
  await desk.getByLabel("From sequence").fill("");
  for (const [minutes, text] of /** @type {const} */ ([[10, "No message"], [-10, '"order":48200']])) {
    await desk.getByLabel("From time").fill(inKolkata(minutes));
    await press(desk, "Show");
    await shows(desk, "main", text);
  }
  await follow(desk, "subjects");
  await visit.both("subjects", firstRow, "orders.harbour.paid");
  await follow(desk, "configuration");
  await shows(desk, "pre", '"retention": "limits"');
});

visit.step("the lists follow the node by its clock, and keep typed text and the rows of a full page", async () => {
  const page = await visit.open("streams", "operator");
  await page.clock.setSystemTime(Date.now() - 3_600_000);
  await page.getByLabel("Name", { exact: true }).and(page.locator("[name=match]")).fill("half typed");
  await shop.js("STREAM.CREATE.NEWS", { name: "NEWS", subjects: ["news"] });
  await shop.api("POST", "publish/news", "first");
  await shows(page, "tr", /NEWS.*[3-9] seconds ago/);
  assert.equal(await page.locator("input:focus").inputValue(), "half typed");
  await follow(page, "NEWS");
  await shows(page, firstRow, "first");
  for (let i = 2; i <= 51; i++) await shop.api("POST", "publish/news", `item ${i}`);
  await shows(page, firstRow, "item 51");
  await shop.api("POST", "publish/news", "the latest");
  await shows(page, "main", /Messages52.*There are newer messages/);
  await shows(page, firstRow, "item 51");
  await press(page, "Show them");
  await shows(page, firstRow, "the latest");
  await shop.js("STREAM.DELETE.NEWS", {});
  await shows(page, "h1", "Not available");
  await page.close();
});

visit.step("a consumer shows its position, its findings and its blocked keys", async () => {
  await follow(desk, "consumers");
  await visit.both("consumers", "tbody", "billing");
  await follow(desk, "shipping");
  await shows(desk, "dl", /Delivered up to\s*message 3/);
  await visit.both("consumer", "h2", "Blocked keys: 3");
  await shows(desk, firstRow, /north\s*message 1/);
  await shows(desk, ".note", "cannot give up a message here, because this consumer has no dead letters");
  await shows(desk, "pre", /"ack_wait": "\d+ (s|min|h)"/);
  await desk.goto(`${shop.url}/#/streams/ORDERS/consumers/billing`);
  await visit.both("findings", ".alarm", "dead letters");
  await follow(desk, "Streams");
  await visit.both("home", ".alarm", "Open the consumer");
});

visit.step("a remedy has its button, or a command to copy", async () => {
  await desk.goto(`${shop.url}/#/streams/${encodeURIComponent(markupName)}/consumers/${encodeURIComponent(markupName)}`);
  await visit.both("remedy", ".alarm .actions", "Pause");
  await desk.locator(".step").getByRole("button", { name: "Copy the command" }).click();
  await follow(desk, "Streams");
  await desk.locator("input[name=match]").press("Control+v");
  const words = execFileSync("sh", ["-c", `printf '%s\\n' ${await desk.locator("input[name=match]").inputValue()}`], { encoding: "utf8" });
  assert.deepEqual(words.trimEnd().split("\n"), ["nats", "consumer", "rm", "--", markupName, markupName]);
  await desk.goto(`${shop.url}/#/streams/ORDERS/consumers/billing`);
  await follow(desk, "Open the dead letters");
  await shows(desk, "tbody", "DEAD");
});

visit.step("an administrator sees the verdict, all findings and the sites", async () => {
  await shop.report("station", { verdict: "healthy" });
  await shop.report("north", { alarms: [markup], deployment: "2026-05-01T12:00:00Z-ABCDEFGHIJ" });
  await follow(desk, "Overview");
  await shows(desk, ".health", /Serving, with \d findings.*All 3 members vote/);
  await shows(desk, ".figures", /Published to streams[\d<].*Disk full.*free/);
  await shows(desk, "tr", `northn1: ${markup}alarm–2026-05-01T12:00:00Z-ABCDEFGHIJ`);
  await visit.both("sites", "h2", "Sites: 1 alarm, 1 warning, 1 healthy"); // the shop reports to itself
  await shop.report("north", { verdict: "healthy" });
  await follow(desk, "Open the consumer");
  await shows(desk, "h2", "Position");
});

visit.step("the overview shows the rates of MQTT and each bridge", async () => {
  const down = { name: "cloud", connected: false, reason: markup, down_seconds: 90, backlog: 12, oldest_seconds: 80, space_seconds: 7200, dead_letters: 1 };
  const up = { name: "office", connected: true, address: "broker.example:8883", client_id: "north", backlog: 0, oldest_seconds: 0, dead_letters: 0 };
  const json = { ...JSON.parse(await shop.api("GET", "overview")), bridges: [down, up] };
  Object.assign(json.rates, { mqtt_received: 40, mqtt_sent: 80 });
  for (const page of [desk, phone]) await page.route("**/v1/overview", (route) => route.fulfill({ json }));
  await follow(desk, "Overview");
  await visit.both("bridges", ".bridge", `cloudfor 90 secondsdownWaiting12Oldest80 secondsQueue space lasts2 hoursDead letters1${markup}`);
  await shows(desk, ".bridge", "officeconnectedWaiting0To broker.example:8883 as north");
  await shows(desk, ".figures", "MQTT received40 / s80 / s sent");
  for (const page of [desk, phone]) await page.unrouteAll({ behavior: "wait" });
});

visit.step("dead letters are sent again and discarded, after a confirmation", async () => {
  await follow(desk, "Dead letters");
  await follow(desk, "DEAD");
  await desk.getByLabel("Subjects, with").fill("orders.*.paid");
  await press(desk, "Show");
  await desk.waitForURL(/subject=orders/);
  await desk.locator("main:not([aria-busy])").waitFor();
  for (const seq of [6, 3, 1]) await desk.getByLabel(`Select dead letter ${seq}`).check();
  for (let renewals = 0; renewals < 2; renewals++) await desk.waitForResponse(/streams\/DEAD\/messages/);
  assert.equal(await desk.locator("tbody :checked").count(), 3);
  await visit.both("letters", firstRow, "terminated: card declined");
  await press(desk, "Send again");
  await shows(desk, "dialog", "Send 3 dead letters again?");
  await desk.keyboard.press("Escape");
  assert.equal(await messagesIn("DEAD"), 6);
  await press(desk, "Send again");
  await desk.keyboard.press("Tab");
  await desk.keyboard.press("Enter");
  await shows(desk, "#outcome", "3 dead letters sent again.");
  assert.deepEqual(JSON.parse(await shop.api("GET", "streams/ORDERS/messages/121")).headers["Trace-Id"], ["t9"]);
  await follow(desk, "2");
  await visit.both("letter", ".alarm", "unknown customer");
  await press(desk, "Discard");
  await press(desk, "Discard");
  await shows(desk, "#outcome", "1 dead letter discarded.");
  assert.deepEqual([await messagesIn("ORDERS"), await messagesIn("DEAD")], [123, 2]);
});

visit.step("markup stays text, JSON keeps its digits, and binary data is hex", async () => {
  await follow(desk, "Streams");
  await follow(desk, markupName);
  await visit.both("markup", "tbody", markup);
  await follow(desk, "1152921504606846977");
  await visit.both("markup-message", "pre", markup);
  await shows(desk, "tbody", `<b>name</b>${markup}`);
  await desk.goBack();
  await follow(desk, "1152921504606846978");
  await visit.both("json", "pre", "12345678901234567890");
  assert.equal(await desk.locator("pre").textContent(),
    `{\n  "id": 12345678901234567890,\n  "html": "${markup}",\n  "empty": {},\n  "list": [\n    1,\n    "a\\":"\n  ]\n}`);
  await desk.goBack();
  await follow(desk, "1152921504606846979");
  await visit.both("hex", "pre", "0010  10 11 12 13");

  await shop.work(markupName, markupName, [`+TERM ${markup}`]);
  await until(async () => (await messagesIn("DEAD")) === 3);
  await desk.goto(`${shop.url}/#/streams/DEAD/messages/7`);
  await visit.both("markup-letter", ".alarm", markup);
  await follow(desk, markupName);
  await visit.both("markup-consumer", "dl", "dead.markup in DEAD");
});

visit.step("a stuck message is retried or given up, and a consumer is paused, after a confirmation", async () => {
  const billing = async () => JSON.parse(await shop.api("GET", "streams/ORDERS/consumers/billing"));
  const pressAt = (/** @type {number} */ seq, /** @type {string} */ name) =>
    desk.locator("tr", { has: desk.getByRole("link", { name: String(seq), exact: true }) }).getByRole("button", { name }).click();
  await shop.work("ORDERS", "billing", ["", ""]);
  await desk.goto(`${shop.url}/#/streams/ORDERS/consumers/billing`);
  await visit.both("stuck", firstRow, "Retry now");
  await pressAt(98, "Retry now");
  await shows(desk, "dialog", /Retry message 98 now\?.*orders\./);
  await press(desk, "Retry now");
  await shows(desk, "#outcome", "Message 98 is ready");
  await shop.work("ORDERS", "billing", [""]);
  await until(async () => (await billing()).unacked[1].deliveries === 2); // the follower applies the delivery a moment later

  // The first tap opens the dialog, and the second lands on its button.
  const isHitAtOnce = await phone.getByRole("button", { name: "Give up" }).first().evaluate((/** @type {HTMLElement} */ opener) => {
    opener.click();
    const accept = document.querySelector("dialog .danger"), { x = 0, y = 0 } = accept?.getBoundingClientRect() ?? {};
    return document.elementFromPoint(x + 10, y + 10) === accept;
  });
  assert.equal(isHitAtOnce, false);
  await press(phone, "Cancel");
  await pressAt(97, "Give up");
  await press(desk, "Cancel");
  assert.equal((await billing()).num_ack_pending, 2);
  await shop.api("POST", "streams/ORDERS/consumers/billing/give-up?seq=97");
  await shows(desk, "tbody tr:only-child", "98"); // in the row and with the buttons that 97 had
  await pressAt(98, "Give up");
  await press(desk, "Give up");
  await shows(desk, "#outcome", "Message 98 is now a dead letter.");
  assert.equal(await messagesIn("DEAD"), 5);
  // The finding of this consumer would put markup into the manual's picture.
  await shop.api("POST", `streams/${encodeURIComponent(markupName)}/consumers/${encodeURIComponent(markupName)}/pause`);

  for (const [action, outcome, paused] of /** @type {const} */ ([["Pause", "is paused", true], ["Resume", "delivers again", undefined]])) {
    await press(desk, action);
    await shows(desk, "dialog", `${action} this consumer?`);
    await press(desk, action);
    await shows(desk, "#outcome", outcome);
    assert.equal((await billing()).paused, paused);
  }
});

visit.step("a consumer has one card, and an administrator clears its losses there", async () => {
  await shop.js("STREAM.CREATE.RING", { name: "RING", subjects: ["ring"], max_msgs: 1 });
  await shop.js("CONSUMER.DURABLE.CREATE.RING.slow", { stream_name: "RING", config: { durable_name: "slow", ack_policy: "explicit" } });
  for (let i = 0; i < 3; i++) await shop.api("POST", "publish/ring");
  await follow(desk, "Overview");
  const card = "section.alarm:has-text('RING')";
  await shows(desk, card, /has lost 2 unread messages.*no worker/);
  assert.equal(await desk.locator(card).count(), 1);
  await desk.locator(card).getByRole("button", { name: "Clear losses" }).click();
  await desk.locator("dialog").getByRole("button", { name: "Clear losses" }).click();
  await shows(desk, "#outcome", "The losses are cleared.");
  await shows(desk, card, /^Consumer "slow" of stream "RING" has a backlog/);
  await shop.js("STREAM.DELETE.RING", {});
});

visit.step("a consumer that has terminated messages says so", async () => {
  await shop.js("STREAM.CREATE.JOBS", { name: "JOBS", subjects: ["job"] });
  await shop.js("CONSUMER.DURABLE.CREATE.JOBS.picky", { stream_name: "JOBS", config: { durable_name: "picky", ack_policy: "explicit" } });
  for (let i = 0; i < 3; i++) await shop.api("POST", "publish/job");
  await shop.work("JOBS", "picky", ["+TERM", "+ACK", "+TERM"]);
  await desk.goto(`${shop.url}/#/streams/JOBS/consumers/picky`);
  await shows(desk, "main", /up to date, 2 terminated.*terminated by a worker \(intended\)/);
  await shop.js("STREAM.DELETE.JOBS", {});
});

visit.step("a key is changed and deleted, but not over somebody else's change", async () => {
  await follow(desk, "Buckets");
  await visit.both("buckets", "th", "Keyswith deleted ones");
  await follow(desk, "settings");
  await visit.both("keys", firstRow, markup);
  await follow(desk, "shops/north.opens");
  await visit.both("key", "tbody", "08:00");
  await press(desk, "Put…");
  await desk.getByLabel("Data").fill("09:00");
  await press(desk, "Continue");
  await shop.api("PUT", "kv/settings/shops/north.opens", "07:00\r\nclosed on Sundays");
  await press(desk, "Put");
  await shows(desk, "dialog", /09:00Its present value:07:00.*The key has another value now/s);
  await shows(desk, "h2", "Value, revision 3");
  if (process.env.SCREENSHOTS) await desk.screenshot({ path: join(process.env.SCREENSHOTS, "console-conflict.png") });
  await press(desk, "Cancel");
  assert.equal(await desk.getByLabel("Data").inputValue(), "09:00");
  await press(desk, "Continue");
  await press(desk, "Put");
  await shows(desk, "h2", "Value, revision 4");
  await shop.api("PUT", "kv/settings/shops/north.opens", "07:00\r\nclosed on Sundays");
  await shows(desk, "h2", "Value, revision 5");
  await press(desk, "Put…");
  await desk.getByLabel("Data").fill("09:00\nclosed on Sundays");
  await press(desk, "Continue");
  await press(desk, "Put");
  await shows(desk, "h2", "Value, revision 6");
  await desk.reload(); // the login stays
  assert.equal(await shop.api("GET", "kv/settings/shops/north.opens"), "09:00\r\nclosed on Sundays");
  await follow(desk, "3");
  await shows(desk, "pre", "07:00");
  await follow(desk, "6");
  await press(desk, "Delete…");
  await press(desk, "Delete");
  await shows(desk, firstRow, "deleted");
});

visit.step("an object is downloaded, and not rendered", async () => {
  await follow(desk, "Object stores");
  await follow(desk, "files");
  await visit.both("objects", firstRow, markup);
  const [download] = await Promise.all([desk.waitForEvent("download"), desk.getByRole("button", { name: "Download" }).click()]);
  assert.equal(readFileSync(await download.path(), "utf8"), markup);
  assert.deepEqual(await desk.context().cookies(), []);
});

visit.step("a user who may see one stream gets a shared link, and nothing else", async () => {
  const stranger = await visit.open("streams/ORDERS/messages/7", "nobody");
  await shows(stranger, ".problem", "The name or the password is wrong.");
  const page = await visit.open("streams/ORDERS/messages/7", "reader");
  await shows(page, "pre", '"order": 48206');
  await follow(page, "Streams");
  await shows(page, "tbody tr:only-child", "ORDERS");
  assert.equal(await page.getByRole("button", { name: "Publish…" }).count(), 0);
  await follow(page, "Dead letters");
  await shows(page, "main", "No stream that you may see");
  assert.equal(await page.getByRole("link", { name: "Overview" }).count(), 0);
  await page.goto(`${shop.url}/#/overview`);
  await shows(page, "main", "Only an administrator");
  await page.goto(`${shop.url}/#/streams/ORDERS/consumers/shipping`);
  await shows(page, "h2", "Unacknowledged messages");
  assert.equal(await page.locator("main button").count(), 0);
  await page.goto(`${shop.url}/#/streams/DEAD`);
  await shows(page, "h1", "Not allowed");
  await press(page, "Log out");
  await page.reload();
  await shows(page, "h1", "Log in");
});

visit.step("a user gets only the buttons that its rights allow", async () => {
  const page = await visit.open("streams", "clerk");
  await shows(page, "h1", "Streams");
  for (const [place, text] of Object.entries({
    "streams/DEAD": "Original subject", "streams/DEAD/messages/4": "Reason", "buckets/settings": "Revision", "buckets/settings/shops%2Fnorth.opens": "History",
    "streams/ORDERS": "Sequences",
  })) {
    await page.goto(`${shop.url}/#/${place}`);
    await shows(page, "main", text);
    const actions = await page.getByRole("button", { name: /Publish|Put|Delete|Send again|Discard/ }).allInnerTexts();
    assert.deepEqual(actions, place === "streams/ORDERS" ? ["Publish…"] : [], place);
  }
  await press(page, "Publish…");
  await page.locator("dialog").getByLabel("Subject").fill("orders.forbidden");
  await press(page, "Continue");
  await press(page, "Publish");
  await shows(page, "dialog", 'this user may not publish to "orders.forbidden"');
  await page.close();
});

visit.step("the live view and a publish outlast the leader", async () => {
  await desk.goto(`${shop.url}/#/streams/ORDERS`);
  await follow(desk, "Live");
  await phone.goto(desk.url());
  await shows(phone, "h1", "ORDERS");
  await press(phone, "Publish…");
  await phone.locator("dialog").getByLabel("Subject").fill("orders.north.new");
  await phone.getByLabel("Headers").fill("Shop: north");
  await phone.getByLabel("Data").fill('{"item":"rye bread"}');
  await press(phone, "Continue");
  await shows(phone, "dialog", "Publish this message?");
  if (process.env.SCREENSHOTS) await phone.screenshot({ path: join(process.env.SCREENSHOTS, "console-publish-phone.png") });

  await shop.leader.kill();
  await until(() => shop.api("GET", "streams").catch(() => undefined));
  await shop.api("POST", "publish/orders.north.new", "with the new leader");
  await shows(desk, firstRow, "with the new leader");

  const watcher = await visit.open("", "operator", { viewport: { width: 1180, height: 760 } });
  await shows(watcher, ".health", new RegExp(`Degraded.*${shop.leader.name} is not connected`));
  await shows(watcher, "h2", "Sites");
  if (process.env.SCREENSHOTS) await watcher.screenshot({ path: join(process.env.SCREENSHOTS, "console-overview.png"), fullPage: true });

  const stored = await messagesIn("ORDERS");
  await shop.members.find((member) => member !== shop.leader && member !== shop.follower)?.kill();
  await press(phone, "Publish");
  await shows(phone, "dialog .problem", /outcome is unknown|does not serve/);
  await shows(desk, "#trouble", "Trying again");
  if (process.env.SCREENSHOTS) await desk.screenshot({ path: join(process.env.SCREENSHOTS, "console-no-leader.png") });
  await watcher.reload();
  await shows(watcher, ".health", "Not serving");
  await shows(watcher, ".member", "offline");
  await shows(watcher, ".note", "their reports cannot be read");
  shop.leader.start();
  await desk.locator("#trouble:empty").waitFor({ state: "attached" });
  await press(phone, "Publish");
  await shows(phone, "#outcome", /tored as message/);
  await shows(desk, firstRow, "rye bread");
  assert.equal(await messagesIn("ORDERS"), stored + 1);
});

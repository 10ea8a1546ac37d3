// Watches the status page in headless Chromium while a real cluster loses and regains a node.
// test/clients runs it. The steps build on each other.
//
//   HOLDFAST      the binary
//   CHROMIUM      the browser
//   SCREENSHOTS   a directory for a picture of each step; optional
//   LOAD_SECONDS  how long the load runs before the first picture; optional

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { launchChromium } from "./browsers.js";
import { Client, Cluster, host } from "./cluster.js";
import { pictureForManual } from "./manual.js";

/** @import { Browser, BrowserContextOptions, Page } from "playwright-core" */

// The name of a stream or consumer can have no blank, slash or ">".
const hostileName = `<img\u00a0src=x\u00a0onerror=alert(1)&amp;"'\`x\`${"W".repeat(80)}`;

const cluster = new Cluster(process.env.HOLDFAST ?? "holdfast");
/** Script errors, policy violations, dialogs, and requests to anywhere but the node. @type {string[]} */
const complaints = [];
/** @type {Browser} */
let browser;
/** The same node's page on a desk in light mode, and on a phone in dark mode. @type {Page} */
let desk;
/** @type {Page} */
let phone;
/** @type {Client} */
let client;
/** The first leader, and the member whose page is open. */
let victim = cluster.member("n1"), watched = victim;
/** @type {NodeJS.Timeout | undefined} */
let load;

/**
 * @param {string} url
 * @param {BrowserContextOptions} options
 */
async function open(url, options) {
  const page = await browser.newPage(options);
  page.setDefaultTimeout(40_000);
  page.on("pageerror", (error) => complaints.push(error.message));
  page.on("dialog", (dialog) => complaints.push(`a dialog: ${dialog.message()}`));
  page.on("request", (request) => request.url().startsWith(url) || complaints.push(`a request to ${request.url()}`));
  page.on("console", (message) => /ERR_CONNECTION|ERR_EMPTY|ERR_SOCKET_NOT_CONNECTED|503/.test(message.text()) || complaints.push(message.text()));
  await page.goto(url);
  return page;
}

/**
 * Waits until an element shows a text.
 * @param {Page} page
 * @param {string} selector
 * @param {string | RegExp} text
 */
async function shows(page, selector, text) {
  try {
    await page.locator(selector, { hasText: text }).first().waitFor();
  } catch (cause) {
    throw new Error(`${selector} does not show ${text}. The page says: ${await page.locator("main").textContent()}`.replace(/\s+/g, " "), { cause });
  }
}

let failed = false;

/**
 * Declares a step, which is skipped once an earlier step has failed.
 * @param {string} title
 * @param {() => Promise<void>} run
 */
function step(title, run) {
  test(title, async (t) => {
    if (failed) return t.skip("an earlier step failed");
    failed = true;
    await run();
    failed = false;
  });
}

/** @param {string} name */
const card = (name) => `.member:has(h3 bdi:text-is("${name}"))`;

/**
 * Waits for a verdict on both screens, checks that they fit, and takes their pictures.
 * @param {string} picture
 * @param {string} verdict
 */
async function reaches(picture, verdict) {
  for (const [screen, page] of Object.entries({ desk, phone })) {
    await shows(page, "#health strong", verdict);
    const overflowing = await page.evaluate(() =>
      [document.documentElement, ...document.querySelectorAll(".card")].filter((e) => e.scrollWidth > e.clientWidth + 1).map((e) => e.id || e.className || e.tagName));
    assert.deepEqual(overflowing, [], `too wide for the ${screen}`);
    await page.locator("#rate .line").first().waitFor({ state: "attached" });
    const strokes = await page.evaluate(() => [...document.querySelectorAll(".line")].map((line) => getComputedStyle(line).stroke));
    assert.ok(strokes.length > 0 && !strokes.includes("none"), `a plot's line is invisible on the ${screen}`);
    if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `${picture}-${screen}.png`), fullPage: true });
  }
  assert.deepEqual(complaints, []);
}

/** Waits until all members serve, and returns the leader's name. */
async function leader() {
  for (const limit = Date.now() + 60_000; Date.now() < limit; await sleep(100)) {
    const all = await Promise.all(cluster.members.map(({ url }) => fetch(`${url}status`).then((response) => response.json()).catch(() => ({}))));
    if (all.every((status) => status.serving)) return String(all[0].leader);
  }
  throw new Error("the cluster does not serve");
}

/**
 * @param {string} stream
 * @param {string} subject
 * @param {string[]} consumers
 */
async function addStream(stream, subject, ...consumers) {
  await client.api(`STREAM.CREATE.${stream}`, { name: stream, subjects: [subject] });
  for (const name of consumers) {
    await client.api(`CONSUMER.CREATE.${stream}.${name}`, { stream_name: stream, config: { durable_name: name, ack_policy: "explicit" } });
  }
}

/**
 * A paused consumer has a backlog, but no finding.
 * @param {string} consumer as STREAM.CONSUMER
 */
const pause = (consumer) => client.api(`CONSUMER.PAUSE.${consumer}`, { pause_until: "2100-01-01T00:00:00Z" });

/** @param {typeof victim} member */
const backUp = ({ name, ports }) =>
  promisify(execFile)(cluster.program, ["backup", "--file", join(cluster.directory, `${name}.backup`), "--monitor", `${host}:${ports.monitor}`]);

/** Publishes a few hundred messages a second, and consumes a part of them. */
function startLoad() {
  let round = 0;
  load = setInterval(() => {
    const burst = Math.round(14 + 6 * Math.sin(++round / 70) + 3 * Math.sin(round / 23));
    for (let i = 0; i < burst; i++) client.publish(i % 3 ? "orders" : "sensors", "x".repeat(200));
    client.publish("$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing", '{"batch":9,"no_wait":true}', "inbox.deliveries");
  }, 50);
}

before(async () => {
  cluster.findingsAfter = "5s";
  await cluster.start();
  browser = await launchChromium();
  victim = cluster.member(await leader());
  watched = cluster.member(victim.name === "n1" ? "n2" : "n1");
  client = new Client(watched.ports.clients);
  desk = await open(watched.url, { viewport: { width: 1180, height: 800 }, colorScheme: "light" });
  phone = await open(watched.url, { viewport: { width: 360, height: 740 }, colorScheme: "dark", isMobile: true, hasTouch: true });
});

after(async () => {
  clearInterval(load);
  client?.socket.destroy();
  await browser?.close();
  await cluster.stop();
});

step("a new cluster is healthy and empty, in the colours of the system", async () => {
  await shows(desk, "#streams", "There are no streams yet.");
  await shows(desk, `${card(victim.name)} .badge`, "leader");
  await shows(desk, card(watched.name), /this node.*follower.*Lag0 entries.*Version(?!unknown)/);
  await reaches("1-empty", "Healthy");
  const brightness = (/** @type {Page} */ page) => page.evaluate(() => Number(/\d+/.exec(getComputedStyle(document.body).backgroundColor)));
  assert.ok((await brightness(desk)) > 200 && (await brightness(phone)) < 50);
});

step("a follower's page plots the cluster's load and lists the backlog", async () => {
  await addStream("ORDERS", "orders", "billing", "shipping");
  await addStream("SENSORS", "sensors", "archiver");
  await addStream("IMAGES", "images");
  for (const consumer of ["ORDERS.shipping", "SENSORS.archiver"]) await pause(consumer);
  for (let i = 0; i < 48; i++) await client.request("images", "x".repeat(500_000));
  startLoad();
  for (const rate of ["Published", "Delivered", "Acked"]) await shows(desk, "#rate .legend div", new RegExp(`${rate}[1-9]\\d\\d`));
  await shows(desk, "#latency .legend div", /Mean commit[\d.]+ [µm]?s/);
  await shows(desk, "#streams tbody tr", /IMAGES4822\.9\sMiB/);
  await shows(desk, "#consumers tbody tr:first-child", /shippingORDERS00[1-9]/);
  await sleep(1000 * Number(process.env.LOAD_SECONDS ?? 0));
  await reaches("2-load", "Healthy");
  await desk.locator("#rate svg").hover();
  await shows(desk, "#rate .when", /\d\d:\d\d/);
  await desk.mouse.move(0, 0);
});

step("the plots can show each span", async () => {
  for (const name of ["30 days", "Day", "Hour", "5 min"]) {
    await Promise.all([desk.waitForResponse(/page\/plot/), desk.getByRole("button", { name, exact: true }).click()]);
    await shows(desk, ".spans [aria-pressed=true]", name);
    await shows(desk, "#rate .legend div", /Published[1-9]/);
  }
});

step("stuck consumers are findings, and the page is not plainly healthy beside them", async () => {
  await client.api("STREAM.CREATE.RING", { name: "RING", subjects: ["ring"], max_msgs: 2 });
  await client.api(`CONSUMER.CREATE.RING.${hostileName}`, { stream_name: "RING", config: { durable_name: hostileName, ack_policy: "explicit" } });
  for (let i = 0; i < 5; i++) await client.request("ring", "x");
  await client.api("CONSUMER.PAUSE.ORDERS.shipping", {});
  await shows(desk, "#findings .warn", /No worker.*Consumer "shipping" of stream "ORDERS" has a backlog of \d+ messages and no worker\. For \d+ s.*→ Start a worker/);
  await shows(desk, "#findings .bad", /onerror.*has lost 3 unread messages/);
  await reaches("2-findings", "Serving, with 3 findings");
  assert.equal(await desk.locator("#findings img, #findings li code").count(), 0);
  await client.request("$JS.API.STREAM.DELETE.RING", "");
  await pause("ORDERS.shipping");
  await shows(desk, "#health strong", "Healthy");
  assert.equal(await desk.locator("#findings article").count(), 0);
});

step("names stay text, and the filter finds them", async () => {
  await addStream(hostileName, "hostile", hostileName);
  await phone.getByLabel("Filter by name").fill("<IMG");
  for (const table of ["#streams", "#consumers"]) {
    await shows(phone, `${table} tbody tr:only-child`, "onerror");
    assert.equal(await phone.locator(`${table} tbody bdi`).first().textContent(), hostileName);
  }
  await shows(desk, "#streams", "onerror");
  assert.equal(await desk.locator("main img").count(), 0);
  await reaches("3-names", "Healthy");
  await phone.getByLabel("Filter by name").fill("");
  await client.request(`$JS.API.STREAM.DELETE.${hostileName}`, "");
});

step("a backup shows its age, and a mirror shows that it copies", async () => {
  await shows(desk, ".figures", "Last backupnone known");
  await backUp(victim);
  await shows(desk, ".figures", new RegExp(`Last backup\\d+ seconds?ago, on ${victim.name}`));
  await client.api("STREAM.CREATE.ARCHIVE", { name: "ARCHIVE", mirror: { name: "SENSORS" } });
  await shows(desk, "#upkeep", "Sources and mirrors1 of 1 copying");
});

step("a killed leader shows as offline, and its lag grows", async () => {
  await victim.kill();
  await shows(desk, card(victim.name), /offline.*Lag[1-9]\d+ entries.*Start it/i);
  await shows(desk, ".member .badge", "leader");
  await shows(desk, "#health", `${victim.name} is not connected`);
  await reaches("4-killed", "Degraded");
});

step("a wiped node shows the progress of its join, and then the cluster is healthy", async () => {
  victim.wipe();
  cluster.bytesPerSecond = 500_000; // the snapshot takes most of a minute
  victim.start();
  await shows(desk, card(victim.name), /joining.*Snapshot: [1-9]\d? %/);
  const own = await open(victim.url, {});
  await shows(own, "#health strong", "Joining");
  await own.close();
  await shows(desk, ".figures", `It may be gone, because ${victim.name} has lost its store`);
  await backUp(watched);
  await shows(desk, ".figures", `ago, on ${watched.name}Voters`);
  await reaches("5-joining", "Degraded");
  await pictureForManual(desk, "status-page.png");
  cluster.bytesPerSecond = Infinity;
  await shows(desk, `${card(victim.name)} .badge`, "follower");
  await reaches("6-healed", "Healthy");
});

step("a full store raises an alarm with its command", async () => {
  clearInterval(load);
  await pause("ORDERS.billing");
  while (!(await client.request("images", "x".repeat(500_000))).error);
  await shows(desk, ".alarm code", "nats stream purge");
  await reaches("7-alarm", "Needs attention");
  await client.request("$JS.API.STREAM.PURGE.IMAGES", "");
  // A follower's page can be healthy before the leader has heard of the free space.
  const limit = Date.now() + 40_000;
  while ((await client.request("images", "x")).error) {
    assert.ok(Date.now() < limit, "publishes are still refused after the purge");
    await sleep(20);
  }
});

step("a stalled mirror raises a warning", async () => {
  await shows(desk, "#health strong", "Healthy");
  await client.api("STREAM.CREATE.COMMANDS", { name: "COMMANDS", mirror: { name: "COMMANDS", external: { api: "$JS.hub.API" } } });
  await shows(desk, "#upkeep li", /COMMANDS from COMMANDS at \$JS.hub.API.*stalled/);
  await reaches("7-warning", "Serving, with 1 warning");
  await client.request("$JS.API.STREAM.DELETE.COMMANDS", "");
});

step("the page says when its own node is gone, and recovers with it", async () => {
  await watched.kill();
  await reaches("8-unreachable", "Node unreachable");
  watched.start();
  await shows(desk, "#health strong", "Healthy");
  assert.equal(await desk.locator("#data.stale").count(), 0);
});

step("after the loss of a majority, the page names the command that restores service", async () => {
  const others = cluster.members.filter((member) => member !== watched);
  for (const member of others) await member.kill();
  await shows(desk, "#health strong", "Not serving");
  await shows(desk, "#health", "1 of 3");
  await shows(desk, ".figures", "Voters online1 of 3");
  for (const { name, ports } of others) {
    await shows(desk, card(name), new RegExp(`offline.*Mesh address${host}:${ports.relay}`));
    assert.doesNotMatch((await desk.locator(card(name)).textContent()) ?? "", /gone/);
  }
  await reaches("9-alone", "Not serving");
  for (const member of others) {
    member.wipe();
    member.start();
  }
  await shows(desk, "#health code, .alarm code", /^holdfast found$/);
  await reaches("9-no-majority", "Not serving");
  await promisify(execFile)(cluster.program, ["found", "--yes", "--monitor", `${host}:${watched.ports.monitor}`]);
  await shows(desk, "#store", "Epoch 2");
  await shows(desk, "#health strong", "Healthy");
});

// Cuts the power of a site with a bridge and some devices, and looks at both overviews afterwards. test/clients runs it, with the
// variables of page.test.js. The steps build on each other.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { otherURL } from "../static/otherpage.js";
import { Cluster, host } from "./cluster.js";
import { Device } from "./device.js";
import { backdate, readJournal } from "./journal.js";
import { pictureForManual } from "./manual.js";
import { hash, markup, until } from "./shop.js";
import { Visit, follow, press, shows } from "./visit.js";

/** @import { Page } from "playwright-core" */
/** @import { Plot } from "../static/types.js" */

const program = process.env.HOLDFAST ?? "holdfast", hour = 3_600_000, outageMs = 1.5 * hour;
const site = new Cluster(program, ["n1"]), cloud = new Cluster(program, ["n1"]), visit = new Visit();
const node = site.member("n1");
/** The node chooses between these places by the file system. */
const journals = [join(site.directory, "n1.toml.record.events"), join(site.directory, "n1", "events")];
const deviceIDs = ["boiler-1", "meter-7", "door", markup];

let startedAt = 0;
/** @type {NodeJS.Timeout | undefined} */
let load;

const status = async () => (await fetch(`${node.url}status`)).json();

/** The first device sends most. */
async function connectDevices() {
  const devices = await Promise.all(deviceIDs.map((id) => Device.connect(node, id, "operator", false)));
  let round = 0;
  load = setInterval(() => {
    round++;
    for (const [i, device] of devices.entries()) if (round % (1 + 3 * i) === 0) device.publish(`sensors/${i}`).catch(() => {});
  }, 100);
}

before(async () => {
  await cloud.start(({ ports }) => appendFileSync(join(cloud.directory, "n1.toml"), `\n[mqtt]\nlisten = "${host}:${ports.mqtt}"`));
  site.findingsAfter = "1s";
  startedAt = Date.now();
  await site.start(({ ports }) => appendFileSync(join(site.directory, "n1.toml"), `
    [http]
    listen = "${host}:${ports.http}"
    [[user]]
    name = "operator"
    password_hash = "${hash}"
    admin = true
    [[stream]]
    name = "READINGS"
    subjects = ["sensors.>"]
    [mqtt]
    listen = "${host}:${ports.mqtt}"
    [[mqtt.bridge]]
    name = "cloud"
    addresses = ["${host}:${cloud.member("n1").ports.mqtt}"]
    no_tls = true
    out = ["sensors/#"]`));
  await site.awaitHealth();
  await connectDevices();
  visit.url = `http://${host}:${node.ports.http}`;
  visit.otherURL = node.url;
  await visit.begin();
});

after(async () => {
  clearInterval(load);
  await visit.end();
  for (const cluster of [site, cloud]) await cluster.stop();
});

visit.step("a young site shows its devices and its bridge", async () => {
  await shows(visit.desk, ".figures", /Clients44 MQTT.*MQTT received[1-9].*Disk fullunknown.*Last backupnone known/);
  await shows(visit.desk, ".bridge", "cloudconnected");
  await visit.both("young", ".events", "became the leader");
});

visit.step("after a power failure, the plots have the outage and the time before it", async () => {
  const hasMessages = (/** @type {string} */ data) => JSON.parse(atob(data)).step.v[6] > 0;
  const journal = await until(() => journals.find((file) => readJournal(file).some(({ sample }) => sample && hasMessages(sample.data))));
  const storeBytes = (await status()).store_bytes;
  clearInterval(load);
  await node.kill();
  const cutAt = Date.now() - outageMs;
  backdate(journal, { startedAt, outageMs, storeBytes, clients: deviceIDs.length });
  node.start();
  await site.awaitHealth();
  await connectDevices();
  await promisify(execFile)(program, ["backup", "--file", join(site.directory, "backup"), "--monitor", `${host}:${node.ports.monitor}`]);
  await shows(visit.desk, ".events", "started after a power failure or a reboot; it stopped some time after");

  /** @type {Plot} */
  const { now, points } = await (await fetch(`${node.url}page/plot?span=day`)).json();
  const earlier = points.filter((point) => point.time <= cutAt), measured = earlier.at(-1);
  assert.ok(measured && measured.from >= startedAt - outageMs && measured.mqtt_received > 0 && measured.clients > 0, "the node's own samples");
  assert.equal(points[0]?.from, now - 24 * hour);
  assert.ok(points.slice(earlier.length).every((point) => point.from >= cutAt + outageMs - 1000), "no point lies in the outage");
});

/**
 * @param {Page} page
 * @param {string} picture
 */
async function showsTheNight(page, picture) {
  await shows(page, ".health", "Healthy");
  await shows(page, ".figures", /Clients44 MQTT.*MQTT received[1-9].*Disk fullin \d+ (days|years).*Last backup.*on n1/);
  await shows(page, ".events li", "started after a power failure or a reboot");
  await shows(page, "#mqtt .mark.warn", "n1: ");
  // The outage is a sixteenth of the day.
  await until(() => page.evaluate(() => {
    const width = (/** @type {Element} */ element) => element.getBoundingClientRect().width, grid = document.querySelector("#mqtt .grid");
    return grid && [...document.querySelectorAll("#mqtt .gap")].some((gap) => Math.round(width(grid) / width(gap)) === 16);
  }));
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth && !document.querySelector("main :is(img, script)")));
  if (!process.env.SCREENSHOTS) return;
  for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: join(process.env.SCREENSHOTS, `outage-${picture}-${colorScheme}.png`), fullPage: true });
  }
  await page.emulateMedia({ colorScheme: "light" });
  if (picture === "console-desk") await pictureForManual(page, "console.png");
}

visit.step("both pages show the night and link to each other, and only the console names clients", async () => {
  for (const [screen, page] of Object.entries({ desk: visit.desk, phone: visit.phone })) {
    await follow(page, "Status page");
    await showsTheNight(page, `status-${screen}`);
    assert.doesNotMatch(await page.locator("body").innerText(), /boiler-1|onerror/);
    await follow(page, "Console");
    await shows(page, "tbody tr:first-child", "boiler-1");
    await shows(page, "tbody", markup);
    await showsTheNight(page, `console-${screen}`);
  }
});

visit.step("the pointer reads a plot, and the hour has only its own events", async () => {
  const { desk } = visit;
  await desk.locator("#clients svg").hover();
  await shows(desk, "#clients .legend", "Connected4");
  await shows(desk, "#mqtt .when", /^\w+ \d+, \d\d:\d\d$/);
  const { x, y, width } = await desk.locator("#clients .grid").first().boundingBox() ?? assert.fail();
  await desk.mouse.move(x + (width * 31) / 32, y - 10);
  await shows(desk, "#mqtt .when", "no record at");
  await desk.getByText("in which the node still ran").waitFor();
  const firstStart = desk.locator(".events li p", { hasText: /^started$/ });
  if (await desk.locator(".events .more").isVisible()) await desk.locator(".events .more").click();
  await firstStart.waitFor();
  await press(desk, "Hour");
  await firstStart.waitFor({ state: "detached" });
});

// This step comes after the pictures, because it leaves an alarm among the events.
visit.step("the verdict of a node that hangs does not look current", async () => {
  node.signal("SIGSTOP");
  try {
    await shows(visit.desk, "#trouble", "has not responded");
    assert.equal(await visit.desk.locator("#view.stale").count(), 1);
  } finally {
    node.signal("SIGCONT");
  }
  await visit.desk.locator("#trouble:empty").waitFor({ state: "attached" });
});

test("a page links to the other only if the browser can reach it", () => {
  for (const [here, own, other, want] of /** @type {[string, string, string | undefined, string | undefined][]} */ ([
    ["http://127.0.0.1:8222/", "127.0.0.1:8222", "[::]:8443", "https://127.0.0.1:8443/"],
    ["http://localhost:8222/", "127.0.0.1:8222", "127.0.0.1:8443", "https://127.0.0.1:8443/"],
    ["http://edge.example:8222/", "[::]:8222", "0.0.0.0:8443", "https://edge.example:8443/"],
    ["http://edge.example/", "[::]:80", "[fd00::1]:8443", "https://[fd00::1]:8443/"],
    ["http://edge.example:8222/", "[::]:8222", "127.0.0.1:8443", undefined],
    ["https://proxy.example/", "127.0.0.1:8222", "[::]:8443", undefined],
    ["http://127.0.0.1:8222/", "127.0.0.1:8222", undefined, undefined],
  ])) assert.equal(otherURL(new URL(here), own, other, true), want, `${here} to ${other}`);
});

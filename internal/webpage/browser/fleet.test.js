// Watches the page of `holdfast fleet --listen` in headless Chromium, with a real hub and 200 simulated sites.
// test/clients runs it, with the variables of page.test.js.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { promisify } from "node:util";
import { launchChromium } from "./browsers.js";
import { Client, Cluster, host } from "./cluster.js";

const hostile = "<img src=x onerror=alert(1)> run `rm -rf /`";

/** @param {number} i */
function report(i) {
  const members = ["n1", "n2", "n3"].map((name) => ({ name, state: "voter", connected: true, version: "0.2.0" }));
  const healthy = { store: "1", serving: true, leader: "n1", deployment: "2026-05-01T12:00:00Z-ABCDEFGHIJ", members, store_bytes: 2 ** 30, free_bytes: (20 + i) * 2 ** 30, backup_age_seconds: 400 * i };
  const changes = [
    { serving: false, waiting: `${hostile} \u202e${"W".repeat(900)}`, members: [{ name: hostile, version: hostile.repeat(9) }] },
    { no_space: true, free_bytes: 0 },
    { stalled_sources: 1, source_lag: 48_000 },
  ];
  return JSON.stringify({ ...healthy, ...changes[i] });
}

test("the fleet page lists the worst sites first, and keeps their texts as text", async (t) => {
  const hub = new Cluster(process.env.HOLDFAST ?? "holdfast");
  t.after(() => hub.stop());
  await hub.start();
  const { ports } = hub.member("n1");
  const run = (/** @type {string[]} */ ...words) => promisify(execFile)(hub.program, words);
  await run("health", "--wait", "1m", "--monitor", `${host}:${ports.monitor}`);
  const fleet = ["fleet", "--server", `${host}:${ports.clients}`];
  await run(...fleet, "--create-stream");
  const client = new Client(ports.clients);
  t.after(() => client.socket.destroy());
  for (let i = 0; i < 200; i++) await client.request(`holdfast.fleet.shop-${i}.n1`, report(i));

  const command = spawn(hub.program, [...fleet, "--listen", `${host}:0`]);
  t.after(() => command.kill());
  const [line] = await once(createInterface(command.stderr), "line");
  const url = /http:\S+/.exec(line)?.[0] ?? assert.fail(line);
  const browser = await launchChromium();
  t.after(() => browser.close());
  const page = await browser.newPage();
  /** @type {string[]} */
  const complaints = [];
  page.on("pageerror", (error) => complaints.push(error.message)).on("console", (message) => complaints.push(message.text()));
  await page.goto(url);
  const shows = (/** @type {string} */ selector, /** @type {string} */ hasText) => page.locator(selector, { hasText }).first().waitFor();

  await shows("#health", "3 of 201 sites need attention"); // the hub reports too
  assert.deepEqual((await page.locator("#sites .badge").allTextContents()).slice(0, 4), ["down", "alarm", "warning", "healthy"]);
  await shows("#sites tbody tr:first-child", hostile);
  await shows("#sites tbody tr:first-child", "2026-05-01T12:00:00Z-ABCDEFGHIJ");
  assert.equal(await page.locator("#sites :is(img, code)").count(), 0);
  for (const [screen, width] of Object.entries({ desk: 1180, phone: 360 })) {
    await page.setViewportSize({ width, height: 800 });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `too wide for the ${screen}`);
    if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `fleet-${screen}.png`) });
  }
  await page.getByLabel("Filter by name or problem").fill("free space");
  await shows("#sites tbody tr:only-child", "shop-1");
  assert.deepEqual(complaints, []);

  for (const member of hub.members) await member.kill();
  await shows("#health", "Not connected to the hub");
  command.kill();
  await shows("#health", "No response");
});

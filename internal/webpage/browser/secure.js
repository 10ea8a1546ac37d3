// Uses the console of a secure site over TLS: node secure.js chromium|firefox URL. It logs in, publishes "eggs", and
// changes the key "mode" from "eco" to "boost". It prints the reason and fails if the browser or the site refuses.
// test/clients starts the site, sets NATS_CA, NATS_USER and NATS_PASSWORD, and checks what was stored.

import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { launchTrusting } from "./browsers.js";

/** @import { Page } from "playwright-core" */

const [browserName = "", url = ""] = process.argv.slice(2);
const { NATS_CA = "", NATS_USER = "", NATS_PASSWORD = "" } = process.env;

/** @param {Page} page */
async function use(page) {
  const shows = (/** @type {string} */ selector, /** @type {string} */ hasText) => page.locator(selector, { hasText }).first().waitFor();
  const follow = (/** @type {string} */ name) => page.getByRole("link", { name, exact: true }).first().click();
  const press = (/** @type {string} */ name) => page.getByRole("button", { name, exact: true }).last().click();

  await page.locator("[name=user]").fill(NATS_USER);
  await page.locator("[type=password]").fill(NATS_PASSWORD);
  await page.keyboard.press("Enter");
  const outcome = await page.locator("#caller:not(:empty), .problem:not(:empty)").first().innerText();
  assert.ok(outcome.startsWith(NATS_USER), outcome);

  await follow("Streams");
  await follow("ORDERS");
  await follow("Live");
  await press("Publish…");
  await page.locator("dialog").getByLabel("Subject").fill("orders.new");
  await page.getByLabel("Data").fill("eggs");
  await press("Continue");
  await press("Publish");
  await shows("#outcome", "tored as message 1");
  await shows("tbody tr:first-child", "eggs");

  await follow("Buckets");
  await follow("settings");
  await follow("mode");
  await shows("pre", "eco");
  await page.reload(); // the login stays
  await press("Put…");
  await page.getByLabel("Data").fill("boost");
  await press("Continue");
  await press("Put");
  await shows("h2", "Value, revision 2");
  await press("Log out");
  await shows("h1", "Log in");
}

const browser = await launchTrusting(browserName, mkdtempSync(join(tmpdir(), "home-")), NATS_CA);
try {
  browser.setDefaultTimeout(60_000);
  const page = await browser.newPage();
  /** @type {string[]} */
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  await page.goto(url);
  await use(page).catch(async (cause) => {
    throw new Error(`The page says: ${await page.locator("body").innerText()} ${errors}`, { cause });
  });
  assert.deepEqual(errors, []);
} finally {
  await browser.close();
}

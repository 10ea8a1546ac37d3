// What the tests of the console share.

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { launchChromium } from "./browsers.js";

/** @import { Browser, BrowserContextOptions, Page } from "playwright-core" */

/**
 * Waits until an element shows a text.
 * @param {Page} page
 * @param {string} selector
 * @param {string | RegExp} hasText
 */
export const shows = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor().catch(async (cause) => {
  throw new Error(`${selector} does not show ${hasText}. The page says: ${await page.locator("body").innerText()}`, { cause });
});

/**
 * @param {Page} page
 * @param {string} name
 */
export const follow = (page, name) => page.getByRole("link", { name, exact: true }).first().click();

/**
 * Presses a button of the topmost dialog, or else of the page.
 * @param {Page} page
 * @param {string} name
 */
export const press = (page, name) => page.getByRole("button", { name, exact: true }).last().click();

export const firstRow = "tbody tr:first-child";

/** A browser at one node's console. */
export class Visit {
  /** The address of the console. Set it before begin. */
  url = "";
  /** The address of the status page, if the visit goes there too. @type {string | undefined} */
  otherURL;
  /** Script errors, policy violations, dialogs, and requests to anywhere but the node. @type {string[]} */
  #complaints = [];
  /** @type {Browser | undefined} */
  #browser;
  /** @type {Page[]} */
  #pages = [];
  #failed = false;

  /** The administrator on a desk in light mode. */
  get desk() {
    return this.#pages[0] ?? assert.fail("the visit has not begun");
  }

  /** The administrator on a phone in dark mode. */
  get phone() {
    return this.#pages[1] ?? assert.fail("the visit has not begun");
  }

  async begin() {
    this.#browser = await launchChromium();
    this.#pages = [
      await this.open("", "operator", { viewport: { width: 1180, height: 690 } }),
      await this.open("", "operator", { viewport: { width: 360, height: 740 }, colorScheme: "dark", hasTouch: true, isMobile: true }),
    ];
    await shows(this.phone, "#caller", "operator");
  }

  async end() {
    await this.#browser?.close();
  }

  /**
   * Opens a link, and logs in with the keyboard.
   * @param {string} hash
   * @param {string} user
   * @param {BrowserContextOptions} options
   */
  async open(hash, user, options = {}) {
    const page = await (this.#browser ?? assert.fail("the visit has not begun")).newPage({ timezoneId: "Asia/Kolkata", ...options });
    const complaints = this.#complaints;
    page.setDefaultTimeout(40_000);
    page.on("pageerror", (error) => complaints.push(error.message));
    page.on("dialog", (dialog) => complaints.push(`a dialog: ${dialog.message()}`));
    page.on("request", (request) => [this.url, this.otherURL].some((url) => url && request.url().startsWith(url)) || complaints.push(`a request to ${request.url()}`));
    page.on("console", (message) => message.text().startsWith("Failed to load resource") || complaints.push(message.text()));
    await page.goto(`${this.url}/#/${hash}`);
    await page.locator("[name=user]:focus").waitFor();
    for (const key of [...user, "Tab", "p", "Enter"]) await page.keyboard.press(key);
    return page;
  }

  /**
   * Shows the desk's view on the phone too, checks that both fit and have no markup, and takes their pictures.
   * @param {string} picture
   * @param {string} selector
   * @param {string} text
   */
  async both(picture, selector, text) {
    const { desk, phone } = this;
    await shows(desk, selector, text);
    await phone.goto(desk.url());
    await shows(phone, selector, text);
    for (const [suffix, page] of Object.entries({ "": desk, "-phone": phone })) {
      const width = page.viewportSize()?.width ?? 0;
      const fits = (/** @type {number} */ most) => document.documentElement.scrollWidth <= most && [...document.querySelectorAll(".rows")].every((rows) => rows.scrollWidth <= most);
      if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `console-${picture}${suffix}.png`), fullPage: page === phone });
      assert.ok(await page.evaluate(fits, width), `${picture}${suffix} is too wide`);
      assert.equal(await page.locator("main :is(img, script, b)").count(), 0);
    }
  }

  /**
   * Declares a step, which is skipped once an earlier step has failed.
   * @param {string} title
   * @param {() => Promise<void>} run
   */
  step(title, run) {
    test(title, { timeout: 180_000 }, async (t) => {
      if (this.#failed) return t.skip("an earlier step failed");
      this.#failed = true;
      await run();
      assert.deepEqual(this.#complaints, []);
      this.#failed = false;
    });
  }
}

// Takes the pictures that `make pictures` copies to the manual.

import assert from "node:assert/strict";
import { join } from "node:path";

/**
 * Keeps a picture of an overview, from its top to its fifth event, if SCREENSHOTS names a directory.
 * Older events can have the odd names that the tests use.
 * @param {import("playwright-core").Page} page
 * @param {string} file its name in docs/
 */
export async function pictureForManual(page, file) {
  if (!process.env.SCREENSHOTS) return;
  const events = await page.locator(".events li:nth-child(-n+5)").last().boundingBox() ?? assert.fail(), { width } = page.viewportSize() ?? assert.fail();
  const height = await page.evaluate(() => scrollY) + events.y + events.height + 8;
  await page.screenshot({ path: join(process.env.SCREENSHOTS, file), fullPage: true, clip: { x: 0, y: 0, width, height } });
}

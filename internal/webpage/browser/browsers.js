// Starts headless browsers that reach nothing but loopback. CHROMIUM, FIREFOX and CERTUTIL name the programs.

import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { chromium, firefox } from "playwright-core";

// Playwright's own switches turn off updates, telemetry and most background requests. The rest find no host.
const chromiumOptions = {
  executablePath: process.env.CHROMIUM,
  chromiumSandbox: process.getuid?.() !== 0, // the sandbox refuses root
  args: ["--disable-gpu", "--disable-quic", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*"],
};

// Playwright stays at 1.64. Later releases begin with emulation.setMediaFeaturesOverride, which Firefox 157 does not know yet.
const firefoxOptions = {
  executablePath: process.env.FIREFOX,
  channel: "moz-firefox", // an unpatched Firefox, through WebDriver BiDi
  firefoxUserPrefs: {
    "app.normandy.enabled": false,
    "browser.region.network.url": "",
    "dom.push.connection.enabled": false,
    "network.captive-portal-service.enabled": false,
    "network.dns.disabled": true,
    "network.proxy.type": 0,
    "network.trr.mode": 5,
    "toolkit.telemetry.enabled": false,
    "toolkit.telemetry.unified": false,
  },
};

export const launchChromium = () => chromium.launch(chromiumOptions);

/**
 * Starts a browser whose user has imported an authority. It ignores no error of a certificate.
 * @param {string} name "chromium" or "firefox"
 * @param {string} home an empty directory for the browser's files
 * @param {string} authority the file with the authority's certificate
 */
export function launchTrusting(name, home, authority) {
  const profile = join(home, "profile");
  const database = name === "firefox" ? profile : join(home, ".pki", "nssdb");
  mkdirSync(database, { recursive: true });
  for (const action of [["-N", "--empty-password"], ["-A", "-n", "site", "-t", "C,,", "-i", authority]]) {
    execFileSync(process.env.CERTUTIL ?? "certutil", ["-d", `sql:${database}`, ...action]);
  }
  const env = { ...process.env, HOME: home };
  if (name === "firefox") return firefox.launchPersistentContext(profile, { ...firefoxOptions, env });
  return chromium.launchPersistentContext(profile, { ...chromiumOptions, env });
}

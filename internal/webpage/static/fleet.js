// The page of `holdfast fleet --listen`. Sites are untrusted, so their texts are never shown as commands to copy.

import { fact, find, h, name, update } from "./dom.js";
import { backlogText, bytes, count, duration, plural } from "./format.js";
import { deploymentsOf, healths, showVerdict, siteTones } from "./health.js";
import { get, poll } from "./poll.js";

/** @import { Verdict } from "./health.js" */
/** @import { Fleet, Site } from "./types.js" */

/** In milliseconds. */
const interval = 2000;

const data = find("#data");
const filter = /** @type {HTMLInputElement} */ (find("#filter"));

/** @type {Fleet | undefined} */
let fleet;

/**
 * @param {Fleet} view
 * @returns {Verdict}
 */
function verdictOf({ connected, stream, ignored, counts, sites }) {
  if (!connected) return { tone: "bad", title: "Not connected to the hub", text: "No reports arrive, so the sites below fall silent." };
  const text = [
    stream ? "A site counts as silent after 90 s without a report, or after 3 minutes if it is invited." : "No stream keeps the reports, so sites that were silent from the start are missing. Run `holdfast fleet --create-stream`.",
    ignored > 0 && `Ignored for an invalid subject or too many sites: ${plural(ignored, "message")}.`,
  ].filter(Boolean).join(" ");
  if (sites.length === 0) return { tone: "info", title: "No site has reported", text };
  const troubled = sites.length - counts.healthy;
  if (troubled === 0) return { tone: "good", title: sites.length === 1 ? "The site is healthy" : `All ${count(sites.length)} sites are healthy`, text };
  return { tone: troubled > counts.warning ? "bad" : "warn", title: `${count(troubled)} of ${plural(sites.length, "site")} ${troubled === 1 ? "needs" : "need"} attention`, text };
}

/** The figures of a site. A narrow screen omits them. @type {[string, (site: Site) => string | HTMLElement][]} */
const figures = [
  ["Members", (site) => `${site.members.filter((member) => member.connected).length} of ${site.members.length}`],
  ["Free", (site) => bytes(site.free_bytes)],
  ["Source lag", (site) => count(site.source_lag)],
  [
    "Backup",
    ({ archive_lag_seconds: lag, backup_age_seconds: age }) => {
      if (lag !== undefined) return `archive lag ${duration(lag)}`;
      return age === undefined ? "none" : `${duration(age)} ago`;
    },
  ],
  ["Version and deployment", (site) => h("span", "", site.versions.join(", "), ...deploymentsOf(site).map((id) => h("small", "", id)))],
];

/**
 * The lines below a site's name: its problems, and how it differs from its directory.
 * @param {Site} site
 */
function remarksOn({ problems, directory }) {
  const texts = [...problems, ...(directory?.differences ?? [])].map(({ text }) => text);
  return directory?.behind ? texts.toSpliced(problems.length, 0, "behind its directory:") : texts;
}

/** @param {Site} site */
function row(site) {
  return h("tr", `${siteTones[site.health]}${site.health === "silent" ? " silent" : ""}`,
    h("th", "", name(site.name), site.backlog && h("small", "", `backlog: ${backlogText(site.backlog)}`),
      ...remarksOn(site).map((text) => h("small", "", name(text)))),
    h("td", "", h("span", "badge", site.health)),
    h("td", "", site.never_reported ? "never" : `${duration(site.report_age_seconds)} ago`),
    ...figures.map(([, figure]) => h("td", "optional", site.members.length > 0 ? figure(site) : "–")));
}

function showSites() {
  if (!fleet) return;
  const wanted = filter.value.trim().toLowerCase();
  const sites = fleet.sites.filter((site) =>
    [site.name, site.health, ...site.versions, ...deploymentsOf(site), ...remarksOn(site)].some((text) => text.toLowerCase().includes(wanted)));
  update(find("#sites"),
    h("table", "",
      h("thead", "", h("tr", "", h("th", "", "Site"), h("th", "", "Health"), h("th", "", "Report"), ...figures.map(([title]) => h("th", "optional", title)))),
      h("tbody", "", ...sites.map(row))),
    sites.length === 0 && h("p", "note", fleet.sites.length > 0 ? "No site matches the filter." : "A site reports if its configuration has a [fleet] table."));
}

async function refresh() {
  const next = /** @type {Fleet | undefined} */ (await get("sites"));
  data.classList.toggle("stale", !next);
  if (!next) {
    showVerdict({ tone: "bad", title: "No response", text: "`holdfast fleet` does not respond, so the list below is out of date." }, "Fleet");
    return;
  }
  fleet = next;
  data.removeAttribute("hidden");
  showVerdict(verdictOf(next), "Fleet");
  update(find("#figures"),
    fact("Sites", h("b", "", count(next.sites.length))),
    ...healths.map((health) => fact(health.charAt(0).toUpperCase() + health.slice(1), h("b", next.counts[health] > 0 ? `toned ${siteTones[health]}` : "", count(next.counts[health])))));
  showSites();
}

filter.addEventListener("input", showSites);
poll(refresh, interval);

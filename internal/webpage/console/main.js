// Shows the view that the address names, and renews it for as long as the user stays, also while the cluster has no leader.

import { find, h, update } from "../static/dom.js";
import { Refusal, forgetLogin, get } from "./api.js";
import { bucketView, keyView } from "./buckets.js";
import { clientView, clientsView } from "./clients.js";
import { consumerView } from "./consumers.js";
import { announce, closeDialogs } from "./dialogs.js";
import { currentRoute, link, reload } from "./links.js";
import { sectionView, sections } from "./lists.js";
import { callerLine, loginView } from "./login.js";
import { messageView } from "./messages.js";
import { objectsView } from "./objects.js";
import { overviewView } from "./overview.js";
import { streamView } from "./stream.js";
import { topicView } from "./topic.js";
import { topicsView } from "./topics.js";
import { errorText, heading, tab } from "./widgets.js";

/** @import { Route, User, View } from "./types.js" */

const renewMs = 1000, overdueMs = 6000;
/** The pause after a view that is slow to load lasts this many times as long, so that a forgotten tab costs the node little. */
const pauseFactor = 5;
const main = find("#view"), trouble = find("#trouble");

/** @type {User | undefined} */
let caller;
let visit = new AbortController();

/**
 * @param {Route} route
 * @returns {Promise<View>}
 */
async function viewOf(route) {
  route.names[0] ||= caller?.admin ? "overview" : "streams";
  const [first = "", name, part, item] = route.names, section = sections.get(first);
  if (first === "login") return loginView(route);
  if (first === "overview") return overviewView(route);
  if (first === "clients") return name ? clientView(route, name, caller?.admin ?? false) : clientsView(route, caller?.admin ?? false);
  if (first === "topics") return name ? topicView(route, caller?.admin ?? false) : topicsView(route, caller?.admin ?? false);
  if (!section) throw new Error("the console has no such page");
  if (!name) return sectionView(route, section, caller?.admin ?? false);
  if (first === "buckets") return part ? keyView(route, name, route.names.slice(2).join("/")) : bucketView(route, name);
  if (first === "objects") return objectsView(route, name);
  if (item && part === "consumers") return consumerView(route, name, item, caller?.admin ?? false);
  return item ? messageView(route, name, item) : streamView(route, name, part);
}

function logOut() {
  forgetLogin();
  caller = undefined;
  main.replaceChildren();
  reload();
}

/** @param {Route} route */
function showHeader(route) {
  const tabOf = (/** @type {string} */ key, /** @type {string} */ title) => tab(link([key], {}, title), key === route.names[0]);
  const links = [...sections].map(([key, { title }]) => tabOf(key, title));
  links.splice(1, 0, tabOf("clients", "Clients"), tabOf("topics", "Topics"));
  if (caller?.admin) links.unshift(tabOf("overview", "Overview"));
  update(find("#sections"), ...(caller ? links : []));
  update(find("#caller"), ...(caller ? callerLine(caller, logOut) : []));
}

/**
 * Loads a view. It throws only errors that may pass, or after the user has gone elsewhere.
 * @param {Route} route
 * @returns {Promise<View>}
 */
async function load(route) {
  try {
    route.caller ??= await get(route, ["user"]);
    caller = route.caller;
    return await viewOf(route);
  } catch (error) {
    if (route.signal.aborted || (error instanceof Refusal && error.passes)) throw error;
    const status = error instanceof Refusal ? error.status : undefined;
    if (status === 401 || !caller) {
      forgetLogin();
      caller = undefined;
      return loginView(route);
    }
    const title = status === 403 ? "Not allowed" : "Not available";
    return { title, content: [heading([], title), h("p", "card note", errorText(error))] };
  }
}

/**
 * An absent part keeps its place, so that the parts after it keep their elements when it appears.
 * @param {View} view
 */
const show = (view) => update(main, ...view.content.map((part) => part || ""));

/**
 * Replaces the view. The focus stays on a control that the new view has too, and otherwise goes to its start.
 * @param {View} view
 */
function replace(view) {
  const before = document.activeElement;
  main.replaceChildren();
  show(view);
  const twin = (/** @type {Element} */ other) => other.className === before?.className &&
    (before.hasAttribute("name") ? other.getAttribute("name") === before.getAttribute("name") : other.textContent === before.textContent);
  const kept = [...main.querySelectorAll("[name], .tabs a, .choices a, .live")].find(twin);
  const target = kept ?? main.querySelector("h1[tabindex], input");
  if (target instanceof HTMLElement) target.focus({ preventScroll: true });
  if (!kept) scrollTo(0, 0);
}

/** @param {string | false} text why the view is outdated */
function showTrouble(text) {
  main.classList.toggle("stale", !!text);
  update(trouble, text);
}

/** Shows the view of the address until the user goes elsewhere. */
async function follow() {
  visit.abort();
  visit = new AbortController();
  const route = currentRoute(visit.signal);
  closeDialogs();
  announce("");
  main.ariaBusy = "true";
  // The times of the last two loads. One slow load says little, because it may have waited for a leader.
  const loadsMs = [0, 0];
  for (let shown = false; !route.signal.aborted; await pause(Math.max(renewMs, pauseFactor * Math.min(...loadsMs)))) {
    const began = performance.now();
    // A machine that hangs refuses nothing. Its last verdict must not look current meanwhile.
    const overdue = setTimeout(() => route.signal.aborted || showTrouble("The node has not responded for some seconds."), overdueMs);
    const view = await load(route).catch((/** @type {Refusal} */ error) => error);
    clearTimeout(overdue);
    if (route.signal.aborted) return;
    showHeader(route);
    showTrouble(view instanceof Refusal && `${errorText(view)} Trying again…`);
    loadsMs.shift();
    loadsMs.push(view instanceof Refusal ? 0 : performance.now() - began);
    if (view instanceof Refusal) continue;
    document.title = `${view.title} · Holdfast`;
    main.ariaBusy = null;
    if (shown && !view.still) show(view);
    else replace(view);
    if (view.still) return;
    shown = true;
  }
}

/**
 * Waits for the next renewal. A hidden tab gets no frames, so it makes no requests.
 * @param {number} ms
 */
const pause = (ms) => new Promise((resolve) => setTimeout(() => requestAnimationFrame(resolve), ms));

addEventListener("hashchange", follow);
follow();

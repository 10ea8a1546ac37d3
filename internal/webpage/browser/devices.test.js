// Looks at the clients and the topics in the console, in headless Chromium on three real nodes. test/clients runs it, with the
// variables of page.test.js. The steps build on each other.

import assert from "node:assert/strict";
import { once } from "node:events";
import { appendFileSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { after, before } from "node:test";
import { Cluster, host } from "./cluster.js";
import { Device } from "./device.js";
import { hash, markup, until } from "./shop.js";
import { Visit, firstRow, follow, press, shows } from "./visit.js";

const cluster = new Cluster(process.env.HOLDFAST ?? "holdfast"), visit = new Visit();
const tables = `
  [http]
  listen = "${host}:0"
  [[user]]
  name = "operator"
  password_hash = "${hash}"
  admin = true
  [[user]]
  name = "sensor"
  password_hash = "${hash}"
  publish = ["plant.>"]
  subscribe = ["plant.boiler.>"]
  [[stream]]
  name = "READINGS"
  subjects = ["plant.*.temperature"]
  max_msgs = 20
  metadata = { "holdfast.record_sender" = "true" }
  consumer = [{ name = "historian" }]
  [[stream]]
  name = "DOORS"
  subjects = ["doors.*"]
  metadata = { "holdfast.expect_every" = "1s" }
`;
const markupLevel = markup.replaceAll("/", "");

/** @type {Device} */
let boiler;
/** @type {import("node:net").Socket} */
let worker;

before(async () => {
  cluster.findingsAfter = "1s";
  await cluster.start(({ name, ports }) => appendFileSync(join(cluster.directory, `${name}.toml`),
    `${tables}[mqtt]\nlisten = "${host}:${ports.mqtt}"\nmax_queued_messages = 10`));
  await cluster.awaitHealth();
  visit.url = await until(() => /the HTTP API.*(http:\/\/[\d.:]+)/.exec(readFileSync(join(cluster.directory, "n1.log"), "utf8"))?.[1]);

  const laptop = await Device.connect(cluster.member("n2"), "laptop", "operator", true);
  await laptop.subscribe("plant/+/temperature");
  await laptop.leave();
  const scribbler = await Device.connect(cluster.member("n1"), markup, "operator", true);
  await scribbler.subscribe(`nothing/${markupLevel}`);
  await scribbler.publish(`mistyped/${markupLevel}`);
  await scribbler.retain(`notes/${markupLevel}`, markup);
  await Promise.all(Array.from({ length: 120 }, (_, i) => scribbler.retain(`meters/m${String(i).padStart(3, "0")}`, String(230 + (i % 7)))));
  boiler = await Device.connect(cluster.member("n3"), "boiler-1", "sensor", false);
  await boiler.subscribe("plant/boiler/set/#");
  for (let i = 0; i < 13; i++) await boiler.retain("plant/boiler/temperature", `{"celsius":${60 + i}}`);
  await boiler.retain("plant/boiler", "online");
  await boiler.retain("plant/Living room/lamp", "on");
  worker = connect(cluster.member("n2").ports.clients, host).resume();
  worker.write('CONNECT {"verbose":false,"name":"billing","user":"operator","pass":"p","lang":"go","version":"1.48"}\r\nSUB orders.> 1\r\n');
  await visit.begin();
});

after(async () => {
  await visit.end();
  await cluster.stop();
});

visit.step("the list of streams has the rate, how full each is, and the backlog", async () => {
  const { desk } = visit;
  const headers = { Authorization: `Basic ${btoa("operator:p")}` };
  await until(async () => (await (await fetch(`${visit.url}/v1/streams?activity=true&match=READINGS`, { headers })).text()).includes('"rate"'));
  await follow(desk, "Streams");
  await visit.both("activity", "tbody", "READINGS");
  await shows(desk, "tr", /READINGS.*\d \/ s.*65%.*13historian/);
  assert.match(await visit.phone.locator("tr", { hasText: "READINGS" }).innerText(), /13\s+historian/);
});

visit.step("the clients of all members are listed, and a session shows its queue and its losses", async () => {
  const { desk } = visit;
  await follow(desk, "Clients");
  await visit.both("clients", "tbody", "boiler-1");
  await shows(desk, firstRow, markup);
  await shows(desk, "tr", /billingNATS · operatorIn .*connected.*at n2/);
  await shows(desk, "tr", /boiler-1MQTT · sensorIn .*connected\d+ \w+ ago.*at n3[\d.]+ \/ s\d+ \w+ ago/);
  await shows(desk, "tr", /laptop.*absent.*103 lostthe client has disconnected/);
  assert.match(await visit.phone.locator("tr", { hasText: "laptop" }).innerText(), /Ended \d+ \w+ ago: the client has disconnected/);
  assert.match(await visit.phone.locator("tr", { hasText: "boiler-1" }).innerText(), /In [\d.]+ \/ s, out [\d.]+ \/ s/);
  await follow(desk, markup);
  await visit.both("client-markup", "tbody", `nothing/${markupLevel}`);
  await shows(desk, "dl", /Messages in122.*Messages out0.*Last message\d+ \w+ ago/);
  await follow(desk, "Clients");
  await follow(desk, "laptop");
  await visit.both("session", "tbody", "plant/+/temperature");
  await shows(desk, "dl", /Queued messages10 of 10.*Expiresnever/);
  await shows(desk, "tr", /full_queue3 lost/);
  await follow(desk, "Overview");
  await visit.both("mqtt-finding", ".alarm.bad", "holdfast sessions delete laptop");
});

visit.step("the tree of topics loads a level and a page at a time", async () => {
  const { desk } = visit;
  await follow(desk, "Topics");
  for (const level of ["plant", "boiler", "Living room", "notes"]) await press(desk, level);
  await shows(desk, ".topic", /^boiler1 retainedonlineretained, \d+ \w+ ago/);
  await shows(desk, ".topic", markupLevel + markup);
  await shows(desk, "tr", `mistyped/${markupLevel}${markup}1`);
  await visit.both("topics", ".topic", "meters120 retained");
  await follow(desk, "temperature");
  await visit.both("retained", "pre", '"celsius": 72');
  await follow(desk, "Topics");
  await shows(desk, ".topic", "lampon");
  await press(desk, "meters");
  await shows(desk, ".topic", "m049");
  assert.equal(await desk.locator(".topic", { hasText: /^m\d/ }).count(), 50);
  await press(desk, "Show more");
  await shows(desk, ".topic", "m099");
  await shows(desk, ":focus", "m050");
  await follow(desk, "Search this level");
  await shows(desk, "h1", "meters");
  await desk.getByLabel("Name on this level").fill("119");
  await press(desk, "Find");
  await shows(desk, ".tree", /^m119230/);
});

visit.step("the clients are filtered by state, a value ages, and a retained message is cleared", async () => {
  const { desk } = visit;
  await follow(desk, "Clients");
  await follow(desk, "Absent");
  await visit.both("absent-clients", firstRow, "laptop");
  assert.equal(await desk.locator("tbody tr").count(), 1);
  await boiler.retain("plant/stale", "old");
  await follow(desk, "Topics");
  const age = desk.locator(".topic", { hasText: "stale" }).locator("time"), first = await age.innerText();
  await until(async () => (await age.innerText()) !== first);
  await follow(desk, "stale");
  await press(desk, "Clear");
  await press(desk, "Clear message");
  await shows(desk, ".tree", "boiler");
  assert.equal(await desk.locator(".topic", { hasText: /stale.*retained/ }).count(), 0);
});

visit.step("the page follows what devices publish at any member, retained or not", async () => {
  const { desk, phone } = visit;
  const meter = await Device.connect(cluster.member("n2"), "meter", "operator", false);
  await desk.getByLabel("Filter to watch").fill("plant/#/x");
  await press(desk, "Find");
  await shows(desk, ".alarm", "must be the last level");
  await desk.getByLabel("Filter to watch").fill("plant/boiler/#");
  await press(desk, "Find");
  await shows(desk, ".note", "publish on plant/boiler/# while you watch");
  await shows(desk, ".tree", /^plant2 retainedboiler/);
  await desk.locator(".alarm").first().waitFor({ state: "detached" }); // all members watch
  await desk.getByLabel("Name on this level").fill("half typed");
  for (const value of ["1.4", "1.5"]) {
    await meter.publish("plant/boiler/pressure", value);
    await boiler.retain("plant/boiler/mode", `eco ${value}`);
    await shows(desk, ".topic", new RegExp(`^pressure${value}\\d+ \\w+ ago`));
    await shows(desk, ".topic", `modeeco ${value}retained`);
  }
  assert.equal(await desk.locator("input:focus").inputValue(), "half typed");
  await meter.publish(`plant/boiler/${markupLevel}/x`, markup);
  await press(desk, markupLevel);
  await shows(desk, ".topic", `x${markup}`);
  await phone.goto(desk.url());
  for (const level of ["plant", "boiler", markupLevel]) await press(phone, level);
  await visit.both("watch", ".topic", "pressure1.5");
  assert.match(await phone.locator(".topic", { hasText: "pressure" }).innerText(), /\d+ \w+ ago/);

  await follow(desk, "mode");
  await shows(desk, "pre", "eco 1.5");
  await boiler.publish("plant/boiler/mode", "boost");
  await visit.both("topic", "main", "boost");
  await shows(desk, "main", /Last message.*boost.*Retained message.*eco 1\.5/);
  const [download] = await Promise.all([desk.waitForEvent("download"), desk.getByRole("button", { name: "Download" }).first().click()]);
  assert.equal(readFileSync(await download.path(), "utf8"), "boost");
  await meter.leave();
});

visit.step("a topic leads to the plot of its readings", async () => {
  const { desk } = visit;
  for (const celsius of [-18.5, 4.5, -19]) await boiler.publish("plant/freezer/temperature", JSON.stringify({ celsius, door: "=1+1", [markup]: 7 }));
  await desk.goto(`${visit.url}/#/topics/topic?topic=plant/boiler/temperature`);
  await follow(desk, "Plot");
  await shows(desk, ".legend", "plant.boiler.temperature: celsius60 to 72");
  await desk.getByLabel("Subjects, with").fill("plant/#");
  await desk.keyboard.press("Enter");
  await shows(desk, ".note", "write plant.>");
  await desk.getByLabel("Subjects, with").fill(" plant.boiler.*  plant.freezer.temperature");
  await desk.keyboard.press("Enter");
  await visit.both("plot", ".legend", "60 to 72plant.freezer.temperature: celsius-19 to 4.5");
  const { top, bottom, lines } = await desk.locator("#readings svg").evaluate((plot) => ({
    ...plot.getBoundingClientRect().toJSON(), lines: [...plot.querySelectorAll("g:has(> .line)")].map((line) => line.getBoundingClientRect().toJSON()),
  }));
  assert.ok(top < lines[0].top && lines[0].bottom < lines[1].top && lines[1].top < lines[1].bottom && lines[1].bottom < bottom, JSON.stringify(lines));
  await follow(desk, markup);
  await visit.both("plot-markup", ".legend", `${markup}7`);
  await boiler.publish("plant/freezer/temperature", JSON.stringify({ celsius: -20, door: "", [markup]: 9 }));
  await shows(desk, ".legend", `${markup}7 to 9`);
  await shows(desk, ".note", "leaves out 13 messages");
  await press(desk, "List");
  await visit.both("senders", firstRow, "sensor (client boiler-1)");
  await follow(desk, "16");
  await shows(desk, "dl", "Sendersensor (client boiler-1)");
});

visit.step("a range of time is listed, and downloaded in the form of the browser's language", async () => {
  for (const [locale, row] of Object.entries({ "en-GB": /,plant\.freezer\.temperature,sensor,boiler-1,.*,-18\.5,'=1\+1\r\n/, "de-DE": /;"-18,5";'=1\+1\r\n/ })) {
    const page = await visit.open("streams/READINGS", "operator", { locale });
    await page.getByLabel("Until time").fill("2020-01-01T05:30");
    await press(page, "Show");
    await shows(page, "main", "No message");
    assert.match(page.url(), /until=2020-01-01T00%3A00/);
    await page.getByLabel("Until time").fill("2200-01-01T00:00");
    await page.getByLabel("Subjects, with").fill("plant.freezer.*");
    await page.getByLabel("JSON fields").fill("celsius, door");
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download")]);
    const file = readFileSync(await download.path(), "utf8");
    assert.match(file, /^\ufefftime(.*\r\n){5}$/);
    assert.match(file, row);
    assert.equal(download.suggestedFilename(), "READINGS.csv");
    await page.close();
  }
});

visit.step("the page names the members whose devices it cannot follow", async () => {
  const page = await visit.open("topics", "operator");
  await page.route(/\/v1\/topics\/live/, (route) => route.fulfill({ json: { items: [], busy: ["n2"], missing: ["n3"], full: true } }));
  await shows(page, "main", /narrower filter.*no response from n3.*too many filters at n2, so only the retained messages.*meters120 retained/);
  await page.close();
});

visit.step("a watch keeps its filter, drops the label of a cleared value, and says what it lacks", async () => {
  const page = await visit.open("topics?prefix=meters%2F", "operator");
  const door = await Device.connect(cluster.member("n1"), "gate", "operator", false);
  await page.getByLabel("Filter to watch").fill("yard/#");
  await press(page, "Find");
  await shows(page, "main", /This page has no retained or watched message.*NATS programs are not shown/);
  for (const gate of ["north", "south"]) await door.retain(`yard/gates/${gate}`, "open");
  for (const level of ["yard", "gates"]) await press(page, level);
  await follow(page, "north");
  await press(page, "Clear");
  await press(page, "Clear message");
  await shows(page, ".topic", /^southopenretained/);
  assert.equal(await page.getByLabel("Filter to watch").inputValue(), "yard/#");
  const headers = { Authorization: `Basic ${btoa("operator:p")}` };
  await fetch(`${visit.url}/v1/retained?topic=yard/gates/south`, { method: "DELETE", headers });
  await shows(page, ".topic", /^southopen\d/);
  await until(async () => {
    await Promise.all(["a", "b", "c", "d"].map((filter) => fetch(`${visit.url}/v1/topics/live?filter=${filter}`, { headers })));
    return page.locator(".alarm", { hasText: "This watch has begun again" }).isVisible();
  });
  await door.leave();
  await page.close();
});

visit.step("a user sees its own clients and the topics of its rights, and cannot act", async () => {
  const page = await visit.open("topics", "sensor");
  await shows(page, ".tree", /^plant2 retained$/);
  await follow(page, "Clients");
  await shows(page, firstRow, "boiler-1");
  assert.equal(await page.locator("tbody tr").count(), 1);
  await follow(page, "boiler-1");
  await shows(page, "tbody", "plant/boiler/set/#");
  assert.equal(await page.locator("main button").count(), 0);
});

visit.step("an administrator disconnects clients and deletes a session", async () => {
  const { desk } = visit;
  for (const [name, socket] of Object.entries({ "billing": worker, "boiler-1": boiler.socket })) {
    const closed = once(socket, "close");
    await follow(desk, "Clients");
    await follow(desk, name);
    await press(desk, "Disconnect");
    await press(desk, "Disconnect");
    await shows(desk, "#outcome", "Closed 1 connection");
    await closed;
  }
  await shows(desk, "tbody", "an administrator has disconnected the client");
  await shows(desk, ".top .badge", "gone");
  await visit.phone.goto(`${visit.url}/#/clients`);
  await shows(visit.phone, "tr", /boiler-1.*gone/);
  boiler = await Device.connect(cluster.member("n3"), "boiler-1", "sensor", false);
  await shows(desk, ".top .badge", "connected");
  await shows(visit.phone, "tr", /boiler-1(?!.*gone).*connected\d/);
  await follow(desk, "Clients");
  await follow(desk, "laptop");
  await press(desk, "Delete session");
  await shows(desk, "dialog", "its 10 queued messages");
  await press(desk, "Delete session");
  await shows(desk, "#outcome", "The session is deleted");
  await shows(desk, "tr", /laptop.*gone/);
});

visit.step("the tab Silent lists a subject whose sender has stopped", async () => {
  const { desk } = visit;
  await desk.goto(`${visit.url}/#/streams/DOORS/silent`);
  await shows(desk, "main", "No subject is silent.");
  const door = await Device.connect(cluster.member("n1"), "door", "operator", true);
  await door.publish("doors/cellar");
  await door.leave();
  await shows(desk, "main", /1 subject is silent.*doors\.cellar/);
});

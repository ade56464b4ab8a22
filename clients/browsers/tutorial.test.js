// Follows docs/start/offline-app.md, which installs the packed package into a fresh Vite project. It does the
// steps of "Try it" with Vite's development server, and again with a build.

/* global document */

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import test, { after } from "node:test";
import { freeAddress, repositoryFile, scratch } from "../../internal/server/console/test/nodes.js";
import { expectValue, typeAfter } from "./board.js";
import { Browser, eventually, expectIn } from "./browser.js";
import { ROUND_TRIP_MS, startDelay } from "./cluster.js";

const addresses = { 7070: await freeAddress(), 6222: await freeAddress(), 5173: await freeAddress() };
const site = `http://${addresses[5173]}`, root = join(scratch, "shopping"), project = join(root, "page");
const nodeUrl = `http://${addresses[7070]}`, delayedUrl = await startDelay(nodeUrl, ROUND_TRIP_MS / 2);
const tutorial = readFileSync(repositoryFile("docs/start/offline-app.md"), "utf8")
  .replace(/\b(7070|6222|5173)\b/g, (port) => addresses[port].split(":")[1])
  .replace(`url: "${nodeUrl}"`, `url: "${delayedUrl}"`)
  .replace("~/kvnode/dist", scratch);
assert.ok(tutorial.includes(delayedUrl));
execFileSync(repositoryFile("packaging/clients.sh"), [scratch, "javascript"]);

// The versions are those that these tests have locked.
const { devDependencies } = JSON.parse(readFileSync(new URL("package.json", import.meta.url), "utf8"));
const pin = (line) => line.split(" ").map((word) => devDependencies[word] ? `${word}@${devDependencies[word]}` : word).join(" ");
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("KVNODE_")));
const run = (script, cwd) => execFileSync("bash", ["-ec", script], { cwd, env, encoding: "utf8" });

const servers = new Set(), browser = new Browser();
after(() => browser.close().finally(() => Promise.all([...servers].map(stop))));

function start(command, cwd) {
  const server = spawn("bash", ["-c", command], { cwd, env, detached: true, stdio: ["ignore", "ignore", "inherit"] });
  servers.add(server);
  return server;
}

async function stop(server) {
  servers.delete(server);
  process.kill(-server.pid, "SIGTERM");
  await once(server, "exit");
}

// The page's blocks become one script. Its lines that end in & are started here, so that the test can stop them.
const blocks = [...tutorial.matchAll(/(?:Save this as `(.+)`:\n\n)?```\w+\n([^]*?)```/g)];
const script = blocks.map(([, file, code]) => file ? `cat > ${file} <<'END'\n${code}END\n` : code).join("").replace(/^npm install .*/gm, pin);
const [beforeNode, nodeCommand, beforeVite, viteCommand, forReact] = script.split(/^(.*) &\n/m);
run(beforeNode, scratch);
let node = start(nodeCommand, root);
run(beforeVite, root);
run(forReact, project);
const developmentServer = start(viteCommand, project);

const shown = () => [...document.querySelectorAll("#status, #items, #note")].map((one) => one.value ?? one.textContent);

async function tryIt() {
  await eventually(() => fetch(site));
  const anna = await browser.open(`${site}/?user=anna`), ben = await browser.open(`${site}/?user=ben`);
  await expectIn(anna, shown, ["Online, 0 to deliver", "", "Shop on Friday."]);
  await anna.type("#add input", "milk\n");
  for (const page of [anna, ben]) await expectIn(page, shown, ["Online, 0 to deliver", "1 × milk +", "Shop on Friday."]);

  await stop(node);
  await anna.click("#items button");
  await expectIn(anna, shown, ["Offline, 1 to deliver", "2 × milk +", "Shop on Friday."]);
  await typeAfter(anna, "#note", "Friday", " morning");
  await ben.click("#items button");
  await typeAfter(ben, "#note", "Shop", " for cake");
  // Once another tab shows the note, it is in the store.
  const otherTab = await browser.open(ben.url());
  await expectValue(otherTab, "#note", "Shop for cake on Friday.");
  await otherTab.close();
  await ben.reload();
  await expectIn(ben, () => document.querySelector("#items").textContent, "2 × milk +");

  node = start(nodeCommand, root);
  for (const page of [anna, ben]) {
    await expectIn(page, shown, ["Online, 0 to deliver", "3 × milk +", "Shop for cake on Friday morning."]);
    await page.close();
  }
}

test("with the development server", tryIt);

test("the recipe for React", async () => {
  const page = await browser.open(`${site}/react.html`), text = () => document.querySelector("#root").textContent;
  await expectIn(page, text, "Shop for cake on Friday morning. (0 to deliver) Edit");
  await page.click("button");
  await (await page.waitForSelector("input")).evaluate((input) => input.value = "Shop for cake on Saturday morning.");
  await page.click("button");
  await expectIn(page, text, "Shop for cake on Saturday morning. (0 to deliver) Edit");
  await page.close();
});

test("the types accept the recipe, and catch a mistake", () => {
  const check = "npx tsc --noEmit --strict --allowJs --jsx react-jsx --module esnext --moduleResolution bundler --target es2022";
  writeFileSync(join(project, "mistake.ts"), 'import { lists } from "./store.js";\n// @ts-expect-error\nlists.save("key", {});\n');
  run(`${check} react.tsx mistake.ts >&2`, project);
});

test("with a build", async () => {
  await stop(developmentServer);
  assert.doesNotMatch(run("npx vite build 2>&1", project), /warn|externalized/i);
  run(`export KVNODE_ADDR=${addresses[7070]}; ${/^kvnode put .*/m.exec(script)[0]}`, root);
  start(viteCommand.replace("vite", "vite preview"), project);
  await tryIt();
});

// Takes the README's picture of the conflict view.

import { openPage, press, repositoryFile, see, startDemo, stopAll } from "./harness.js";

const demo = await startDemo();
const page = await openPage(demo.url, { viewport: { width: 1320, height: 850 }, timezoneId: "UTC" });
await press(page, "Write on both sides");
await see(page, "2 siblings");
const { members } = await (await demo.client.request("GET", "/v1/cluster/members")).json();
await page.goto(`http://${members[0].http}/ui/#/conflicts?show=open`);
await see(page, "by json-merge");
await page.screenshot({ path: repositoryFile("docs/images/conflict.png"), fullPage: true });
await page.finish();
await stopAll();

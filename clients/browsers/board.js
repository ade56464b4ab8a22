// Starts `kvnode demo --app`, and uses its board as a person would.

/* global document */

import { createInterface } from "node:readline";
import { launch } from "../../internal/server/console/test/nodes.js";
import { expectIn } from "./browser.js";

export async function startDemo(...flags) {
  const child = launch(["demo", "--app", ...flags], ["ignore", "pipe", "inherit"]);
  for await (const line of createInterface(child.stdout)) {
    const url = /http:\S+\/board\//.exec(line)?.[0];
    if (url) return { url, process: child };
  }
  throw new Error("the demo did not start");
}

export const expectStatus = (page, text) => expectIn(page, () => document.querySelector("#status").textContent, text);

export const expectValue = (page, selector, text) => expectIn(page, (selector) => document.querySelector(selector).value, text, selector);

export async function logIn(browser, demo, user, viewport) {
  const page = await browser.open(`${demo.url}?user=${user}`, viewport);
  await page.waitForSelector(".card");
  await expectStatus(page, "Online · all delivered");
  return page;
}

/** Presses a button of the card with that text. */
export async function press(page, text, button) {
  const card = await page.waitForFunction((text) =>
    [...document.querySelectorAll(".card")].find((card) => card.querySelector("textarea").value === text), {}, text);
  await (await card.$(button)).click();
}

/** Puts the caret behind some words of a field. */
export function putCaret(page, selector, words) {
  return page.$eval(selector, (field, words) => {
    field.focus();
    field.selectionStart = field.selectionEnd = field.value.indexOf(words) + words.length;
  }, words);
}

export async function typeAfter(page, selector, words, text) {
  await putCaret(page, selector, words);
  await page.keyboard.type(text);
}

export const click = async (page, selector) => (await page.waitForSelector(selector, { visible: true })).click();

export async function goOffline(page) {
  await page.click("#network");
  await expectStatus(page, "Offline · all delivered");
}

export async function goOnline(page) {
  await page.click("#network");
  await expectStatus(page, "Online · all delivered");
}

/** Answers the question that an action raises, and returns its text. */
export async function answer(page, agrees, act) {
  const asked = new Promise((resolve) => page.once("dialog", resolve)), acted = act();
  const dialog = await asked;
  await (agrees ? dialog.accept() : dialog.dismiss());
  await acted;
  return dialog.message();
}

// These run in the page.
export const lanes = () => [...document.querySelectorAll(".lane")].map((lane) => [...lane.querySelectorAll(".card")]
  .map((card) => `${card.querySelector("textarea").value} ${card.querySelector(".vote").textContent}`));
export const marked = (mark) => [...document.querySelectorAll(`main .${mark}`)]
  .map((part) => part.id || part.querySelector("textarea").value);
export const photoWidth = () => document.querySelector("#photo img:not([hidden])")?.naturalWidth;

/** Waits for the notices, each as its text and the labels of its buttons. */
export const expectNotices = (page, expected) => expectIn(page, () => [...document.querySelectorAll(".notice")]
  .map((notice) => [...notice.children].map((child) => child.textContent).join(" | ")).sort(), expected);

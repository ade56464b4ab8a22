// Runs the calls of the shared scenarios; see scenarios/bridge.py.

import { Buffer } from "node:buffer";
import process from "node:process";
import { createInterface } from "node:readline";
import { Client } from "kvnode";

const input = createInterface({ input: process.stdin }).on("close", () => process.exit())[Symbol.asyncIterator]();
const objects = [(...args) => new Client(...args)];

/** Answers calls until a callback returns. */
async function serve() {
  for (;;) {
    const message = JSON.parse((await input.next()).value, decode);
    if ("returned" in message) return message.returned;
    try {
      send({ result: await perform(objects[message.object], message) });
    } catch (error) {
      send({ error: error.name, code: error.code, message: error.message, details: error.details });
    }
  }
}

function perform(object, { property, args, calls }) {
  if (calls) return Promise.all(calls.map((call) => object(...call).then(() => null, (error) => error.name)));
  if (args) return object(...args);
  if (!property) return object[Symbol.asyncIterator]();
  return typeof object[property] === "function" ? object[property].bind(object) : object[property];
}

function send(message) {
  console.log(JSON.stringify(message, encode));
}

function encode(_, value) {
  if (value instanceof Uint8Array) return { $bytes: Buffer.from(value).toString("base64") };
  if (typeof value === "bigint") return { $bigint: String(value) };
  const isInstance = value instanceof Object && ![Object, Array].includes(value.constructor);
  return isInstance ? { $object: objects.push(value) - 1 } : value;
}

function decode(_, value) {
  if (value?.$bytes !== undefined) return new Uint8Array(Buffer.from(value.$bytes, "base64"));
  if (value?.$bigint !== undefined) return BigInt(value.$bigint);
  if (value?.$number !== undefined) return Number(value.$number);
  if (value?.$date !== undefined) return new Date(value.$date);
  if (value?.$set !== undefined) return new Set(value.$set);
  if (value?.$object !== undefined) return objects[value.$object];
  if (value?.$callback === undefined) return value;
  return (...args) => {
    send({ callback: value.$callback, args });
    return serve();
  };
}

await serve();

// SeaweedFS as an S3 service on loopback. WEED names its program.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { cwd, launch, until } from "./harness.js";

/** These are the placeholders of docs/start/going-live.md. */
export const BUCKET = "example-backups", KEY_ID = "your-key-id", SECRET = "your-secret";

async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

function put(url) {
  return promisify(execFile)("curl", [
    "--disable", "--fail", "--noproxy", "*", "--max-time", "30", "--request", "PUT", url,
    "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", `${KEY_ID}:${SECRET}`,
    "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
  ]);
}

/** Starts the service with an empty BUCKET, and returns its port. By default, that is a free one. */
export async function startS3(port) {
  const credentials = [{ accessKey: KEY_ID, secretKey: SECRET }];
  const identities = [{ name: "backup", credentials, actions: ["Admin"] }];
  mkdirSync(join(cwd, "s3"));
  writeFileSync(join(cwd, "s3.json"), JSON.stringify({ identities }));
  const listeners = ["s3", "master", "volume", "filer"].flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);
  const ports = await freePorts(listeners.length);
  ports[0] = port ?? ports[0];
  const weed = launch(
    process.env.WEED, "-logtostderr", "server", "-dir=s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
    "-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=32",
    "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
    ...listeners.map((name, i) => `-${name}=${ports[i]}`));
  await until(() => put(`http://127.0.0.1:${ports[0]}/${BUCKET}`).catch(() => false), () => weed.log);
  return ports[0];
}

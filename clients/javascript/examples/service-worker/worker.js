// Lets an application load without a network. build.mjs copies this file, and fills in BUILD.
//
// It keeps the files of one build and nothing else, so an answer of a node is never cached. A build is used only once
// all its files have arrived, so a page never gets the HTML of one build without its scripts.

/** @type {{version: string, files: string[]}} */
const BUILD = { version: "", files: [] };

const worker = /** @type {any} */ (self), { scope } = worker.registration;
const CACHE_PREFIX = `app ${scope} `, CACHE = CACHE_PREFIX + BUILD.version;
/** In a tunnel, requests tend to hang rather than fail. */
const TIMEOUT_MS = 3000;

addEventListener("install", (/** @type {any} */ event) => event.waitUntil(install()));
addEventListener("activate", (/** @type {any} */ event) => event.waitUntil(activate()));
addEventListener("fetch", (/** @type {any} */ event) => {
  const { request } = event, url = request.url.split(/[?#]/)[0];
  const mayBeOwnFile = request.method === "GET" && url.startsWith(scope) && !url.includes("/v1/", scope.length - 1);
  if (mayBeOwnFile) event.respondWith(load(request, url));
});

/** If a file fails, the browser keeps the previous worker, and tries again at the next visit. */
async function install() {
  const files = await Promise.all(BUILD.files.map((file) => download(new URL(file, scope))));
  await caches.delete(CACHE); // after a rollback, this build must count as the newest again
  const cache = await caches.open(CACHE);
  await Promise.all(files.map(({ url, response }) => cache.put(url, response)));
  await worker.skipWaiting();
}

/** @param {URL} url */
async function download(url) {
  const response = await fetch(url, { cache: "no-cache" });
  if (!response.ok) throw new Error(`download ${url}: status ${response.status}`);
  // Some hosts redirect /index.html to /, and a browser refuses a page that it knows to be redirected.
  return { url, response: new Response(await response.blob(), response) };
}

/** Keeps the previous build too, because a page that is still open may load more of its scripts. */
async function activate() {
  const outdated = (await otherCaches()).slice(0, -1);
  await Promise.all(outdated.map((name) => caches.delete(name)));
  await worker.clients.claim();
}

/** Returns their names, oldest first. */
async function otherCaches() {
  return (await caches.keys()).filter((name) => name.startsWith(CACHE_PREFIX) && name !== CACHE);
}

/**
 * @param {Request} request
 * @param {string} url
 */
async function load(request, url) {
  const file = url.endsWith("/") ? `${url}index.html` : url;
  const cached = await caches.match(file, { cacheName: CACHE, ignoreVary: true });
  if (cached) return cached;
  if (request.mode === "navigate") return loadRoute(request);
  const [previous] = await otherCaches();
  return previous && await caches.match(file, { cacheName: previous, ignoreVary: true }) || fetch(request);
}

/**
 * A page such as /orders/17 has no file, and the application draws it. The server is asked first, because the path may
 * be one of its own, such as /login.
 * @param {Request} request
 */
async function loadRoute(request) {
  const page = await caches.match(`${scope}index.html`, { cacheName: CACHE, ignoreVary: true });
  if (!page) return fetch(request);
  const late = new Promise((resolve) => setTimeout(resolve, TIMEOUT_MS, page));
  return Promise.race([fetch(request).catch(() => page), late]);
}

// Lets the page load without a network. It keeps only the application's files: the data is in the store.

const CACHE = "board";
/** In a tunnel, requests tend to hang rather than fail. */
const TIMEOUT_MS = 2000;
/** After a failure, the other files come from the cache at once. Otherwise each import would wait again. */
const PAUSE_MS = 10_000;
let failedAt = -Infinity;
const { scope } = /** @type {any} */ (self).registration;

addEventListener("install", (/** @type {any} */ event) => event.waitUntil(keep([scope])));
addEventListener("message", (/** @type {any} */ event) => event.waitUntil(keep(event.data.filter(isOwnFile))));
addEventListener("fetch", (/** @type {any} */ event) => {
  const url = event.request.url.split(/[?#]/)[0];
  if (isOwnFile(url)) event.respondWith(load(url));
});

/** @param {string} url */
function isOwnFile(url) {
  // A node may have the page's origin, and a key may end in ".js".
  if (url.includes("/v1/")) return false;
  return url === scope || url.startsWith(scope) && /^[^?]*\.(js|css)$/.test(url);
}

/** @param {string[]} urls */
async function keep(urls) {
  const cache = await caches.open(CACHE);
  await Promise.all(urls.map(async (url) => await cache.match(url) ?? cache.add(url)));
}

/**
 * Prefers the network, so that a new release shows at the next load.
 * @param {string} url
 */
async function load(url) {
  const cache = await caches.open(CACHE), cached = await cache.match(url);
  if (cached && performance.now() - failedAt < PAUSE_MS) return cached;
  // The timer must not outlast the download, because an abort also breaks a response that the page has yet to read.
  const controller = new AbortController(), timer = cached && setTimeout(() => controller.abort(), TIMEOUT_MS);
  try {
    const response = await fetch(url, { cache: "no-cache", signal: controller.signal });
    if (!response.ok) return cached ?? response;
    await response.clone().arrayBuffer(); // the body may hang too
    clearTimeout(timer);
    await cache.put(url, response.clone()).catch(() => {}); // the storage may be full
    return response;
  } catch {
    failedAt = performance.now();
    return cached ?? Response.error();
  }
}

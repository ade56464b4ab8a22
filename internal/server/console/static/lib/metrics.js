// Reads Prometheus's text format, and derives rates and latencies from two readings.

/** Requests on keys and transactions, which leaves out the console's own polling of the cluster. */
const DATA_ROUTE = /\/tables\/\{table\}\/|\/txn|\/\{key/;
const READ_ROUTE = /^(GET|HEAD) |\/(get|query)$/;

/**
 * @param {string} text
 * @returns {Sample[]}
 */
export function parseMetrics(text) {
  return Array.from(text.matchAll(/^(kvnode_\w+)(?:\{(.*)\})? (\S+)$/gm), ([, name, labels = "", value]) => {
    const pairs = Array.from(labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g), (match) => match.slice(1));
    return { name, labels: Object.fromEntries(pairs), value: Number(value) };
  });
}

/**
 * @param {Sample[]} samples
 * @param {string} name
 * @param {(labels: Sample["labels"]) => boolean} selects
 */
export function total(samples, name, selects) {
  return samples.reduce((sum, sample) => sample.name === name && selects(sample.labels) ? sum + sample.value : sum, 0);
}

/**
 * Returns requests per second, and latencies in milliseconds if there were any requests.
 * @param {Sample[]} before
 * @param {Sample[]} after
 * @param {number} seconds
 */
export function trafficBetween(before, after, seconds) {
  const [earlier, later] = [before, after].map((all) => all.filter(({ labels }) => DATA_ROUTE.test(labels.route)));
  /** @type {(name: string, selects: Parameters<typeof total>[2]) => number} */
  const rate = (name, selects) => Math.max(0, total(later, name, selects) - total(earlier, name, selects)) / seconds;
  const buckets = [...new Set(later.flatMap(({ labels }) => labels.le ?? []))].map((bound) => ({
    ms: 1000 * Number(bound),
    rate: rate("kvnode_request_duration_seconds_bucket", ({ le }) => le === bound),
  }));
  return {
    reads: rate("kvnode_requests_total", ({ route }) => READ_ROUTE.test(route)),
    writes: rate("kvnode_requests_total", ({ route }) => !READ_ROUTE.test(route)),
    errors: rate("kvnode_requests_total", ({ status }) => status === "5xx"),
    median: quantile(0.5, buckets),
    p99: quantile(0.99, buckets),
  };
}

/**
 * Interpolates within a bucket, like histogram_quantile.
 * @param {number} q
 * @param {{ms: number, rate: number}[]} buckets Cumulative and ascending. The last has no bound.
 */
function quantile(q, buckets) {
  const rank = q * (buckets.at(-1)?.rate ?? 0);
  if (rank === 0) return undefined;
  const i = buckets.findIndex(({ rate }) => rate >= rank);
  const [low, high] = [buckets[i - 1] ?? { ms: 0, rate: 0 }, buckets[i]];
  return i === buckets.length - 1 ? low.ms : low.ms + (high.ms - low.ms) * (rank - low.rate) / (high.rate - low.rate);
}

<?php
// Uses Symfony's cache on phpredis. See internal/dev/scripts/redis-clients.sh.

declare(strict_types=1);

use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;

require 'Symfony/Component/Cache/autoload.php';

function expect(bool $isTrue, string $what): void
{
    if (!$isTrue) {
        throw new RuntimeException("it is not true that $what");
    }
}

/** Each check connects again, as each request of a PHP application does. */
function openCache(string $dsn, string $namespace): RedisTagAwareAdapter
{
    return new RedisTagAwareAdapter(RedisAdapter::createConnection($dsn), $namespace);
}

/** Returns the names of the fruits that are cached. */
function cached(RedisTagAwareAdapter $cache): string
{
    return implode(' ', array_filter(['apple', 'cherry', 'lime'], $cache->hasItem(...)));
}

function useTags(RedisTagAwareAdapter $a, RedisTagAwareAdapter $b): void
{
    foreach (['apple' => ['red', 'green'], 'cherry' => ['red'], 'lime' => ['green']] as $name => $tags) {
        expect($a->save($a->getItem($name)->set([$name])->tag($tags)), "$name is saved");
    }
    expect($b->getItem('apple')->get() === ['apple'], 'an item has its value');
    expect($b->invalidateTags(['red']) && cached($a) === 'lime', 'a tag invalidates exactly its items');
    expect($a->deleteItem('lime') && cached($b) === '', 'an item is deleted');
    expect($a->save($a->getItem('lime')->tag('green')) && $b->clear() && cached($a) === '', 'the cache is cleared');
}

$addresses = array_slice($argv, 1);
$sentinels = 'redis:?redis_sentinel=mymaster&host[' . implode(']&host[', $addresses) . ']';
$libraries = [
    'symfony/cache' => ["redis://$addresses[0]", "redis://$addresses[1]"],
    'sentinel/symfony' => [$sentinels, $sentinels],
];

while (true) {
    foreach ($libraries as $name => [$first, $second]) {
        [$began, $outcome, $namespace] = [microtime(true), 'ok', bin2hex(random_bytes(8))];
        try {
            useTags(openCache($first, $namespace), openCache($second, $namespace));
        } catch (Throwable $error) {
            $outcome = json_encode($error->getMessage());
        }
        printf("%s\t%d\t%s\n", $name, 1000 * (microtime(true) - $began), $outcome);
    }
    usleep(100_000);
}

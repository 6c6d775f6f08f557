<?php
// writer.php KEY CODE AFTER HOST PORT ADDRESS... - the writer for phpredis and Predis. See the program matrix.

function connect(string $code, string $host, int $port, array $nodes, string $name): object
{
    eval($code);
    return $redis;
}

[, $key, $code, $after, $host, $port] = $argv;
$nodes = array_map(fn ($address) => "$address:$port", array_slice($argv, 6));
if (str_starts_with($key, 'Predis')) {
    require 'Predis/autoload.php';
}
for ($redis = null;; usleep(50000)) {
    $began = microtime(true);
    try {
        $redis ??= connect($code, $host, (int) $port, $nodes, 'test');
        $count = $redis->incr($key) ?: throw new Exception((string) $redis->getLastError());
        printf("wrote %f %f %d\n", $began, microtime(true), $count);
    } catch (Exception $error) {
        printf("failed %f %f %s\n", $began, microtime(true), $error->getMessage());
        $redis = $after === 'replace' ? null : $redis;
    }
}

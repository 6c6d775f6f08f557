<?php
// worker.php LIBRARY PORT WITNESS - opens a locked session of phpredis, as ../libraries_test.c describes.

const LEASE_SECONDS = 3;
const TRUSTED_SECONDS = 2;

[, , $port, $witness] = $argv;

// Tells the sessions where the server is, and returns another connection to it.
function connect(int $port): Redis
{
    $password = getenv('REDISCLI_AUTH');
    ini_set('session.save_path', "tls://127.0.0.1:$port?auth=$password");
    $client = new Redis();
    $client->connect('tls://127.0.0.1', $port);
    $client->auth($password);
    return $client;
}

function attempt(Redis $client, string $witness): void
{
    $began = hrtime(true);
    session_id('shared');
    error_clear_last();
    if (!@session_start() || error_get_last() !== null) // without the lock, phpredis 5 only gives a notice
        return;
    $_SESSION['token'] = $token = $client->incr('token');
    file_put_contents($witness, "$token\n", FILE_APPEND);
    $client->dbSize();
    file_put_contents($witness, "$token\n", FILE_APPEND);
    if (hrtime(true) - $began < TRUSTED_SECONDS * 1e9)
        fwrite(STDOUT, "got $token\n"); // after an echo, PHP would start no more sessions
    @session_write_close();
}

ini_set('session.save_handler', 'redis');
ini_set('session.use_cookies', 0);
ini_set('redis.session.locking_enabled', 1);
ini_set('redis.session.lock_expire', LEASE_SECONDS);
ini_set('redis.session.lock_retries', 1);
stream_set_blocking(STDIN, false);
$client = connect($port);
while (fgetc(STDIN) === false && !feof(STDIN)) {
    attempt($client, $witness);
    @session_abort();
    usleep(random_int(0, 4000));
}

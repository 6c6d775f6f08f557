<?php
// laravel.php DIRECTORY PORT push ID... | work - uses Laravel's Redis queue over phpredis, for ../level_10.py.
//
// DIRECTORY is the client directory of mailraft init. "push" adds a job for each id; the job "malformed" has a payload
// that Lua cannot decode. "work" polls the queue 20 times, and prints the id of each job that it gets.
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

[, $directory, $port, $action] = $argv;
$container = new Illuminate\Container\Container();
$redis = new Illuminate\Redis\RedisManager($container, 'phpredis', ['default' => [
    'scheme' => 'tls',
    'host' => '127.0.0.1',
    'port' => (int)$port,
    'password' => trim(file_get_contents("$directory/password")),
    'context' => ['stream' => ['cafile' => "$directory/ca.crt"]],
]]);
$queue = new Illuminate\Queue\RedisQueue($redis);
$queue->setContainer($container);

foreach (array_slice($argv, 4) as $id) {
    $subject = $id === 'malformed' ? '\ud83d' : 'hello'; // the first half of an emoji
    $queue->pushRaw("{\"id\":\"$id\",\"attempts\":0,\"subject\":\"$subject\"}");
}
for ($poll = 0; $action === 'work' && $poll < 20; $poll++) {
    $job = $queue->pop();
    if ($job !== null) {
        echo $job->getJobId(), "\n";
        $job->delete();
    }
}

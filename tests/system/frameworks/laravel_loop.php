<?php
// laravel_loop.php work|produce: php-amqplib, used as Laravel's `rabbitmq:consume` uses it by default. The worker has a prefetch
// of 1,000, looks for a delivery without blocking, and sleeps for three seconds if there is none. The kind is the JSON body's
// `displayName`.

use PhpAmqpLib\Connection\AMQPStreamConnection;
use PhpAmqpLib\Message\AMQPMessage;

require 'PhpAmqpLib/autoload.php';

const QUEUE = 'jobs';

$broker = parse_url(getenv('JOBS_BROKER'));
$connection = new AMQPStreamConnection($broker['host'], $broker['port'], $broker['user'], $broker['pass']);
$channel = $connection->channel();

if ($argv[1] === 'work') {
    $hadJob = false;
    $channel->basic_qos(0, 1000, false);
    $channel->basic_consume(QUEUE, callback: function (AMQPMessage $message) use (&$hadJob): void {
        $hadJob = true;
        $job = json_decode($message->getBody())->data;
        echo "begun $job->number\n";
        usleep(1000 * $job->milliseconds);
        echo "done $job->number\n";
        $message->ack();
    });
    while ($channel->is_consuming()) {
        $hadJob = false;
        $channel->wait(null, true);
        if (!$hadJob) {
            sleep(3);
        }
    }
} else {
    while ([$kind, $number, $milliseconds] = fscanf(STDIN, '%s %d %d')) {
        $body = ['displayName' => 'App\\Jobs\\'.ucfirst($kind), 'job' => 'Illuminate\\Queue\\CallQueuedHandler@call',
                 'data' => compact('number', 'milliseconds')];
        echo "sent $number\n";
        $channel->basic_publish(new AMQPMessage(json_encode($body), ['content_type' => 'application/json']), '', QUEUE);
    }
}

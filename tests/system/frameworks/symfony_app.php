<?php
// symfony_app.php work|produce: Symfony Messenger's AMQP transport with the JSON serializer, which puts the message's
// class into the header `type`. The worker is the one that `messenger:consume` runs: it polls with basic.get.

namespace App\Message;

use Symfony\Component\Messenger\Bridge\Amqp\Transport\AmqpTransportFactory;
use Symfony\Component\Messenger\Envelope;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\MessageBus;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Transport\Serialization\Serializer;
use Symfony\Component\Messenger\Worker;

require 'Symfony/Component/Messenger/autoload.php';
require 'Symfony/Component/Messenger/Bridge/Amqp/autoload.php';
require 'Symfony/Component/PropertyAccess/autoload.php';
require 'Symfony/Component/Serializer/autoload.php';

abstract class Job
{
    public function __construct(public int $number, public int $milliseconds)
    {
    }
}

final class ShortJob extends Job
{
}

final class LongJob extends Job
{
}

function handle(Job $job): void
{
    echo "begun $job->number\n";
    usleep(1000 * $job->milliseconds);
    echo "done $job->number\n";
}

$transport = (new AmqpTransportFactory())->createTransport(getenv('JOBS_BROKER').'/messages', [], Serializer::create());

if ($argv[1] === 'work') {
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Job::class => [handle(...)]]))]);
    (new Worker(['async' => $transport], $bus))->run();
} else {
    while ([$kind, $number, $milliseconds] = fscanf(STDIN, '%s %d %d')) {
        $class = ['short' => ShortJob::class, 'long' => LongJob::class][$kind];
        echo "sent $number\n";
        $transport->send(new Envelope(new $class($number, $milliseconds)));
    }
}

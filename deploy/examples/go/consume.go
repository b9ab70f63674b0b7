// Consumes your queue and Harbinger's work queue. The rules are those of deploy/clients/CONTRACT.md.

package main

import (
	"log"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// A quorum queue cancels its consumers before its deletion is complete, and a new consumer would close the connection.
	pauseAfterCancel = 5 * time.Second
	longestPause     = 30 * time.Second
	closeWithin      = 2 * time.Second
)

// Consume takes the place of Channel.Consume. It delivers the jobs of both queues as their producers sent them, and you settle
// each one singly. The result is closed when the subscription to your queue ends. Close the connection then.
func Consume(connection *amqp.Connection, queue, work string, prefetch int) (<-chan amqp.Delivery, error) {
	_, direct, err := subscribe(connection, queue, prefetch) // rule A: RabbitMQ delivers here while Harbinger is away
	if err != nil {
		return nil, err
	}
	forwarded, jobs := make(chan amqp.Delivery), make(chan amqp.Delivery)
	go followWorkQueue(connection, work, prefetch, forwarded)
	go func() {
		defer close(jobs)
		for {
			select {
			case job := <-forwarded:
				jobs <- restoreForwarded(job, queue)
			case job, ok := <-direct:
				if !ok {
					return
				}
				if isDead(job, queue) {
					_ = job.Reject(false) // rule C; if the channel has closed, RabbitMQ delivers the job again
				} else {
					jobs <- restoreDirect(job, queue)
				}
			}
		}
	}()
	return jobs, nil
}

// Close closes the connection, but does not wait for the minute that RabbitMQ can take while the work queue's node is down.
func Close(connection *amqp.Connection) {
	closed := make(chan error, 1)
	go func() { closed <- connection.Close() }()
	select {
	case <-closed:
	case <-time.After(closeWithin):
	}
}

// subscribe gives each queue a channel of its own, because RabbitMQ closes the channel when it refuses a request.
func subscribe(connection *amqp.Connection, queue string, prefetch int) (*amqp.Channel, <-chan amqp.Delivery, error) {
	channel, err := connection.Channel()
	if err == nil {
		err = channel.Qos(prefetch, 0, false)
	}
	if err == nil { // only this notices that a classic queue's node is down
		_, err = channel.QueueDeclarePassive(queue, true, false, false, false, nil)
	}
	if err != nil {
		return nil, nil, err
	}
	deliveries, err := channel.Consume(queue, "", false, false, false, false, nil)
	return channel, deliveries, err
}

// followWorkQueue keeps rule B: the work queue may be missing at the start, and may be replaced at any time.
func followWorkQueue(connection *amqp.Connection, work string, prefetch int, forwarded chan<- amqp.Delivery) {
	missingSince := time.Now()
	for {
		channel, deliveries, err := subscribe(connection, work, prefetch)
		if connection.IsClosed() {
			return
		}
		if err != nil {
			warnOnce("cannot consume "+work+", and will keep trying", err)
			time.Sleep(retryPause(time.Since(missingSince)))
			continue
		}
		for job := range deliveries {
			forwarded <- job
		}
		if !channel.IsClosed() {
			_ = channel.Close() // RabbitMQ 4.3 would keep a consumer that has timed out
		}
		time.Sleep(pauseAfterCancel)
		missingSince = time.Now()
	}
}

// retryPause grows, because RabbitMQ logs each refusal.
func retryPause(waited time.Duration) time.Duration {
	switch pause := waited / 6; {
	case pause < time.Second:
		return time.Second
	case pause > longestPause:
		return longestPause
	default:
		return pause
	}
}

var warned sync.Map

func warnOnce(what string, cause error) {
	if _, isRepeat := warned.LoadOrStore(what, true); !isRepeat {
		log.Printf("harbinger: %s: %v", what, cause)
	}
}

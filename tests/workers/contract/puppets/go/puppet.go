// The puppet for the Go example, whose main.go it replaces. The other files here are links to the example.
//
// ../../puppet.py describes the commands and events.
// This puppet knows only the commands that the safety rules need. With the argument "plain" it consumes without the example's code.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

type fields = map[string]interface{}

type runningJob struct {
	amqp.Delivery
	began time.Time
	slots chan struct{}
}

var (
	connection *amqp.Connection
	channel    *amqp.Channel
	reporter   *Reporter
	prefetch   int
	running    sync.Map   // by body
	busy       sync.Mutex // held while a command or a handler runs
)

func tell(event string, values fields) {
	values["event"] = event
	if err := json.NewEncoder(os.Stdout).Encode(values); err != nil {
		log.Fatal(err)
	}
}

func orNil(value string) interface{} {
	if value == "" {
		return nil
	}
	return value
}

func contains(words []string, word string) bool {
	return strings.Contains(" "+strings.Join(words, " ")+" ", " "+word+" ")
}

func settle(command, body string, requeue bool) error {
	found, ok := running.LoadAndDelete(body)
	if !ok {
		return fmt.Errorf("the job %s is not running", body)
	}
	job := found.(runningJob)
	defer func() { <-job.slots }()
	reporter.Add(job.Delivery, time.Since(job.began), command == "ack")
	switch command {
	case "ack":
		return job.Ack(false)
	case "nack":
		return job.Nack(false, requeue)
	default:
		return job.Reject(requeue)
	}
}

// receive runs as many jobs at once as the prefetch, like the example's slots. Go's handlers have no use for a consumer tag.
func receive(jobs <-chan amqp.Delivery, slots chan struct{}, serves bool) {
	for {
		slots <- struct{}{}
		job, ok := <-jobs
		if !ok {
			return
		}
		busy.Lock()
		running.Store(string(job.Body), runningJob{job, time.Now(), slots})
		headers := job.Headers
		if headers == nil {
			headers = amqp.Table{}
		}
		tell("job", fields{"body": string(job.Body), "consumer": nil, "exchange": job.Exchange, "routing_key": job.RoutingKey,
			"redelivered": job.Redelivered, "headers": headers, "priority": job.Priority, "expiration": orNil(job.Expiration),
			"user_id": orNil(job.UserId)})
		if serves {
			if err := settle("ack", string(job.Body), false); err != nil {
				log.Fatal(err)
			}
		}
		busy.Unlock()
	}
}

func consume(queue string) (<-chan amqp.Delivery, error) {
	if contains(os.Args, "plain") {
		return channel.Consume(queue, "", false, false, false, false, nil)
	}
	return Consume(connection, queue, strings.TrimPrefix(os.Getenv("HARBINGER_WORKER_QUEUES"), queue+"="), prefetch)
}

func obey(command string, words []string) (err error) {
	switch command {
	case "connect":
		reporter = NewReporter(words[0], os.Getenv("HARBINGER_WORKER_REPORTS"))
		connection, err = amqp.Dial(words[0])
	case "open_channel":
		channel, err = connection.Channel()
	case "qos":
		if prefetch, err = strconv.Atoi(words[0]); err == nil {
			err = channel.Qos(prefetch, 0, false)
		}
	case "consume":
		var jobs <-chan amqp.Delivery
		if jobs, err = consume(words[0]); err == nil {
			go receive(jobs, make(chan struct{}, prefetch), contains(words, "serve"))
		}
	case "ack", "nack", "reject":
		err = settle(command, words[0], contains(words, "requeue"))
	case "sync":
		err = channel.ExchangeDeclarePassive("amq.direct", "direct", true, false, false, false, nil)
	default:
		err = fmt.Errorf("unknown command %s", command)
	}
	return err
}

func main() {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		busy.Lock()
		if err := obey(words[0], words[1:]); err != nil {
			tell("answer", fields{"error": err.Error()})
		} else {
			tell("answer", fields{})
		}
		busy.Unlock()
	}
	busy.Lock() // no handler starts any more
	reporter.Close()
	Close(connection)
}

// A RabbitMQ worker that joins Harbinger's sidecar, and runs the jobs that ../python/send.py sends:
//
//	worker [AMQP-URI [QUEUE [WORK-QUEUE]]]
//
// By default, QUEUE is `jobs` and WORK-QUEUE is harbinger.work.QUEUE. SIGTERM stops the worker after its running jobs. A lost
// connection or a missing QUEUE ends it, and its supervisor starts it again.
//
// Copy consume.go and restore.go, which keep the jobs safe, and reports.go, from which Harbinger learns the durations.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// slots is the number of jobs that run at once. It is the prefetch too, because a prefetched job cannot be overtaken.
const slots = 1

// handle is the work itself: yours goes here. These jobs carry the milliseconds to sleep.
func handle(job amqp.Delivery) error {
	var body struct{ Ms float64 }
	if err := json.Unmarshal(job.Body, &body); err != nil {
		return err
	}
	time.Sleep(time.Duration(body.Ms * float64(time.Millisecond)))
	return nil
}

func runJob(job amqp.Delivery, reporter *Reporter) {
	began := time.Now()
	err := handle(job)
	reporter.Add(job, time.Since(began), err == nil)
	if err == nil {
		err = job.Ack(false)
	} else {
		log.Printf("a job has failed: %v", err)
		err = job.Reject(false) // without a dead-letter exchange, RabbitMQ drops the job
	}
	if err != nil { // the job's channel has closed, which is no reason to stop if it was the work queue's
		log.Printf("a job could not be settled, so it may run again: %v", err)
	}
}

// serve is one slot. It returns at the stop, or when the jobs end.
func serve(stop context.Context, jobs <-chan amqp.Delivery, reporter *Reporter) {
	for {
		select {
		case <-stop.Done():
			return
		case job, ok := <-jobs:
			if !ok || stop.Err() != nil {
				return
			}
			runJob(job, reporter)
		}
	}
}

func run(uri, queue, work string) error {
	stop, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer cancel()
	connection, err := amqp.Dial(uri)
	if err != nil {
		return err
	}
	defer Close(connection) // RabbitMQ requeues the jobs that have not started
	jobs, err := Consume(connection, queue, work, slots)
	if err != nil {
		return err
	}
	reporter := NewReporter(uri, "harbinger.reports")
	defer reporter.Close()

	var running sync.WaitGroup
	for i := 0; i < slots; i++ {
		running.Add(1)
		go func() {
			defer running.Done()
			serve(stop, jobs, reporter)
		}()
	}
	running.Wait()
	if stop.Err() == nil {
		return fmt.Errorf("RabbitMQ has ended the subscription to '%s'", queue)
	}
	return nil
}

func argument(place int, otherwise string) string {
	if place < len(os.Args) {
		return os.Args[place]
	}
	return otherwise
}

func main() {
	queue := argument(2, "jobs")
	if err := run(argument(1, "amqp://guest:guest@127.0.0.1:5672/%2f"), queue, argument(3, "harbinger.work."+queue)); err != nil {
		log.Fatal(err)
	}
}

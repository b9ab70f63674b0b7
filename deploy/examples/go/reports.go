// Tells Harbinger how long each job took (docs/protocol.md, "Job reports"). Without reports the jobs are safe, but gain nothing.

package main

import (
	"context"
	"encoding/json"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	maxWaitingReports = 10_000
	maxBatch          = 200 // with maxIDBytes, a batch stays below the daemon's limit of 256 KiB
	maxIDBytes        = 1024
	pauseAfterFailure = 5 * time.Second
)

type report struct {
	ID         string  `json:"id"`
	DurationMs float64 `json:"duration_ms"`
	Outcome    string  `json:"outcome"`
	EndedAgoMs float64 `json:"ended_ago_ms"`
	ended      time.Time
}

// A Reporter never delays a job (rule F). It has a connection of its own, because during an alarm RabbitMQ stops reading any
// connection that has published. It drops the reports that it cannot send.
type Reporter struct {
	uri, exchange string
	waiting       chan report
	done          chan struct{}
}

// NewReporter connects only when there is a report to send.
func NewReporter(uri, exchange string) *Reporter {
	r := &Reporter{uri, exchange, make(chan report, maxWaitingReports), make(chan struct{})}
	go func() {
		defer close(r.done)
		for first := range r.waiting {
			if err := r.connectAndSend(first); err != nil {
				warnOnce("cannot publish reports to "+exchange+", and will keep trying", err)
				time.Sleep(pauseAfterFailure)
			}
		}
	}()
	return r
}

// Add reports a job that has just ended, if the daemon has forwarded it.
func (r *Reporter) Add(job amqp.Delivery, duration time.Duration, hasSucceeded bool) {
	one := report{ID: text(job.Headers, "x-harbinger-id"), DurationMs: 1000 * duration.Seconds(), Outcome: "ok", ended: time.Now()}
	if one.ID == "" || len(one.ID) > maxIDBytes {
		return
	}
	if !hasSucceeded {
		one.Outcome = "error"
	}
	select {
	case r.waiting <- one:
	default:
	}
}

// Close waits briefly for the last reports. Call it after the last Add.
func (r *Reporter) Close() {
	close(r.waiting)
	select {
	case <-r.done:
	case <-time.After(closeWithin):
	}
}

// connectAndSend sends reports until the Reporter is closed, or the connection fails.
func (r *Reporter) connectAndSend(next report) error {
	connection, err := amqp.Dial(r.uri)
	if err != nil {
		return err
	}
	defer Close(connection)
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	closed := channel.NotifyClose(make(chan *amqp.Error, 1))
	for ok := true; ok; {
		body, err := json.Marshal(r.takeBatch(next))
		if err == nil {
			err = channel.PublishWithContext(context.Background(), r.exchange, "", false, false, amqp.Publishing{Body: body})
		}
		if err != nil {
			return err
		}
		select {
		case next, ok = <-r.waiting:
		case reason := <-closed:
			if reason == nil {
				return amqp.ErrClosed
			}
			return reason
		}
	}
	return nil
}

func (r *Reporter) takeBatch(first report) []report {
	batch := []report{first}
	for len(batch) < maxBatch && len(r.waiting) > 0 {
		batch = append(batch, <-r.waiting)
	}
	for i := range batch {
		batch[i].EndedAgoMs = 1000 * time.Since(batch[i].ended).Seconds()
	}
	return batch
}

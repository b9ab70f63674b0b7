// Recognises dead jobs, and undoes the daemon's changes to the others: rules C and D of deploy/clients/CONTRACT.md.
// Any header may be missing or malformed.

package main

import (
	"regexp"
	"strconv"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	routePrefix     = "harbinger.to."   // of the exchange through which the daemon forwards
	backPrefix      = "harbinger.back." // of the exchange through which the work queue's dead jobs return to your queue
	maxExpirationMs = 315_360_000_000   // RabbitMQ refuses more than ten years
)

// The producer's value, which may be empty, and Harbinger's.
var pairPattern = regexp.MustCompile(`^(\d{0,12})/(\d{1,12})$`)

func text(table amqp.Table, name string) string {
	value, _ := table[name].(string)
	return value
}

func deaths(job amqp.Delivery) []interface{} {
	all, _ := job.Headers["x-death"].([]interface{})
	return all
}

// deathOnWayBack returns the latest entry of x-death if the job has come through the way back, and otherwise nil.
func deathOnWayBack(job amqp.Delivery) amqp.Table {
	if !strings.HasPrefix(job.Exchange, backPrefix) || len(deaths(job)) == 0 {
		return nil
	}
	latest, _ := deaths(job)[0].(amqp.Table)
	return latest
}

// A limit of the work queue does not end a job, because your queue's limit may be higher.
func isByLimit(death amqp.Table) bool {
	return text(death, "reason") == "delivery_limit" || text(death, "reason") == "maxlen"
}

// isDead says whether a delivery from your queue has expired or was rejected in the work queue. One that last died in your queue,
// or on the way back, is a dead letter that somebody has replayed.
func isDead(job amqp.Delivery, queue string) bool {
	death := deathOnWayBack(job)
	diedIn := text(death, "queue")
	return diedIn != "" && diedIn != queue && !strings.HasPrefix(diedIn, backPrefix) && !isByLimit(death)
}

// restoreDirect restores a delivery from your queue, where a retry loop or the daemon may have put a forwarded job.
func restoreDirect(job amqp.Delivery, queue string) amqp.Delivery {
	if strings.HasPrefix(job.Exchange, backPrefix) {
		return restoreForwarded(job, queue)
	}
	if own, given, ok := priorities(job); ok && job.Priority == given {
		job.Priority = own
	}
	restoreExpiration(&job, nil)
	restoreRedelivered(&job, "intake")
	return job
}

// restoreForwarded restores a delivery from the work queue, or a living one from the way back.
func restoreForwarded(job amqp.Delivery, queue string) amqp.Delivery {
	var limit amqp.Table // the entry of x-death, if a limit has sent the job back
	if death := deathOnWayBack(job); isByLimit(death) {
		limit = death
	}
	restoreOrigin(&job, queue)
	job.Priority, _, _ = priorities(job)
	restoreExpiration(&job, limit)
	restoreRedelivered(&job, "intake", "work")
	if limit != nil {
		job.Redelivered = job.Redelivered || text(limit, "reason") == "delivery_limit"
		forgetLatestDeath(job)
	}
	return job
}

// restoreOrigin believes only headers that no producer can have written. Any producer reaches the work queue through the default
// exchange, and RabbitMQ 3 continues an x-death that a producer has written.
func restoreOrigin(job *amqp.Delivery, queue string) {
	isBack := strings.HasPrefix(job.Exchange, backPrefix)
	_, hasDied := job.Headers["x-death"]
	isFromDaemon := strings.HasPrefix(job.Exchange, routePrefix) || isBack && !hasDied
	if user := text(job.Headers, "x-harbinger-user-id"); isFromDaemon && user != "" {
		job.UserId = user
	}
	job.Exchange, job.RoutingKey = "", queue
	if key, ok := job.Headers["x-harbinger-routing-key"].(string); ok && (isFromDaemon || isBack && wasForwarded(*job)) {
		job.Exchange, job.RoutingKey = text(job.Headers, "x-harbinger-exchange"), key
	}
}

func wasForwarded(job amqp.Delivery) bool {
	for _, entry := range deaths(job) {
		if death, _ := entry.(amqp.Table); strings.HasPrefix(text(death, "exchange"), routePrefix) {
			return true
		}
	}
	return false
}

// priorities returns the producer's priority and Harbinger's, or zeros.
func priorities(job amqp.Delivery) (own, given uint8, ok bool) {
	ownText, givenText, _ := strings.Cut(text(job.Headers, "x-harbinger-priority"), "/")
	p, ownErr := strconv.ParseUint(ownText, 10, 8)
	w, givenErr := strconv.ParseUint(givenText, 10, 8)
	if ownErr != nil || givenErr != nil {
		return 0, 0, false
	}
	return uint8(p), uint8(w), true
}

// restoreExpiration keeps Harbinger's expiration out of a job that the handler publishes again. A job that a limit has sent back
// gets what dead-lettering has removed.
func restoreExpiration(job *amqp.Delivery, limit amqp.Table) {
	if limit != nil {
		job.Expiration = text(limit, "original-expiration")
	}
	pair := pairPattern.FindStringSubmatch(text(job.Headers, "x-harbinger-ttl"))
	delete(job.Headers, "x-harbinger-ttl")
	if pair == nil || pair[2] != job.Expiration {
		return
	}
	if own, _ := strconv.ParseUint(pair[1], 10, 64); own <= maxExpirationMs {
		job.Expiration = pair[1]
	}
}

// restoreRedelivered takes the header's values that count in the job's queue. The header is removed, so that no retry inherits it.
func restoreRedelivered(job *amqp.Delivery, marks ...string) {
	for _, mark := range marks {
		job.Redelivered = job.Redelivered || text(job.Headers, "x-harbinger-redelivered") == mark
	}
	delete(job.Headers, "x-harbinger-redelivered")
}

func forgetLatestDeath(job amqp.Delivery) {
	job.Headers["x-death"] = deaths(job)[1:]
	if len(deaths(job)) > 0 {
		return
	}
	delete(job.Headers, "x-death")
	for _, part := range []string{"exchange", "queue", "reason"} {
		delete(job.Headers, "x-first-death-"+part)
		delete(job.Headers, "x-last-death-"+part)
	}
}

// amqp091_app work|produce|close: Go's amqp091 with one loop over the deliveries and no prefetch limit.
// The kind of job is in the routing key, followed by the job's number: jobs.short.17.
// With close, it opens and closes connections, and fails if the client reports an error for one of them.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const exchange, queue = "jobs", "jobs"

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func work(channel *amqp.Channel) {
	deliveries, err := channel.Consume(queue, "", false, false, false, false, nil)
	check(err)
	for delivery := range deliveries {
		var number, milliseconds int
		_, err := fmt.Sscan(string(delivery.Body), &number, &milliseconds)
		check(err)
		fmt.Println("begun", number)
		time.Sleep(time.Duration(milliseconds) * time.Millisecond)
		fmt.Println("done", number)
		check(delivery.Ack(false))
	}
	log.Fatal("the consumer was cancelled or disconnected")
}

func produce(channel *amqp.Channel) {
	check(channel.ExchangeDeclare(exchange, "topic", true, false, false, false, nil))
	check(channel.QueueBind(queue, "jobs.#", exchange, false, nil))
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		kind, number, milliseconds := words[0], words[1], words[2]
		message := amqp.Publishing{ContentType: "text/plain", Body: []byte(number + " " + milliseconds)}
		fmt.Println("sent", number)
		check(channel.PublishWithContext(context.Background(), exchange, "jobs."+kind+"."+number, false, false, message))
	}
}

func openAndClose() {
	connection, err := amqp.Dial(os.Getenv("JOBS_BROKER"))
	check(err)
	closed := connection.NotifyClose(make(chan *amqp.Error, 1))
	_, err = connection.Channel()
	check(err)
	check(connection.Close())
	if reason := <-closed; reason != nil {
		log.Fatal(reason)
	}
}

func main() {
	if os.Args[1] == "close" {
		for i := 0; i < 50; i++ {
			openAndClose()
		}
		return
	}
	connection, err := amqp.Dial(os.Getenv("JOBS_BROKER"))
	check(err)
	channel, err := connection.Channel()
	check(err)
	if os.Args[1] == "work" {
		work(channel)
	} else {
		produce(channel)
	}
	check(connection.Close())
}

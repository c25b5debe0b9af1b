// NATS JetStream for crowd.go: an append is a message in a stream with three replicas. A reader is
// an ordered consumer with a subject as its filter, which is the cheapest kind.
package main

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

const logName = "bench"

var errNoStore = errors.New("the stream has no keys")

type client struct{ js nats.JetStreamContext }

func dial(urls string, wait time.Duration) client {
	connection, err := nats.Connect(urls, nats.Timeout(timeout))
	must(err)
	js, err := connection.JetStream(nats.MaxWait(wait))
	must(err)
	return client{js}
}

// Creates the stream, and returns a function that opens a connection to its leader.
func connect(endpoints string) func() client {
	js := dial(endpoints, time.Second).js
	config := nats.StreamConfig{Name: "CROWD", Subjects: []string{logName, "idle.*"}, Replicas: 3,
		Storage: nats.FileStorage}
	for ; time.Since(began) < patience; time.Sleep(200 * time.Millisecond) {
		js.AddStream(&config) // fails until the servers have a leader
		info, err := js.StreamInfo(config.Name)
		if err == nil && info.Cluster != nil && info.Cluster.Leader != "" {
			n, err := strconv.Atoi(info.Cluster.Leader[1:]) // "n2" has the second address
			must(err)
			return func() client { return dial(strings.Split(endpoints, ",")[n-1], timeout) }
		}
	}
	must(errors.New("no stream"))
	return nil
}

func (c client) append(value []byte) error {
	_, err := c.js.Publish(logName, value)
	return err
}

func (c client) putAll(map[string][]byte) error { return errNoStore }

func (c client) get(string) error { return errNoStore }

// Returns once the consumer exists.
func (c client) follow(name string, take func([]byte), fail func()) {
	_, err := c.js.Subscribe(name, func(m *nats.Msg) { take(m.Data) }, nats.OrderedConsumer(),
		nats.DeliverNew(), nats.BindStream("CROWD"))
	if err != nil {
		fail()
	}
}

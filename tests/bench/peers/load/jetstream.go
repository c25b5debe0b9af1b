package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

var isFast = flag.Bool("fast", false, "JetStream: fast batch publishing, with one answer for a batch")

// A log is a stream, and workers share a pull consumer. Clients connect to the leader of each.
type jetStream struct {
	streams []jetstream.Stream
	leaders []int
}

func dialNats(to string) (js jetstream.JetStream) {
	timeout := patience
	if *failover {
		to, timeout = *endpoints, attempt
	}
	retry(attempt, func() error {
		connection, err := nats.Connect(to, nats.ReconnectWait(attempt))
		if err == nil {
			js, err = jetstream.New(connection, jetstream.WithPublishAsyncMaxPending(1<<16),
				jetstream.WithPublishAsyncTimeout(timeout))
		}
		return err
	})
	return js
}

// The name of a server is its number.
func leaderOf(cluster *jetstream.ClusterInfo) (int, error) {
	for _, replica := range cluster.Replicas {
		if !replica.Current {
			return 0, errors.New("a replica is behind")
		}
	}
	number, err := strconv.Atoi(cluster.Leader)
	return number - 1, err
}

func newJetStream() system {
	js, j := dialNats(*endpoints), jetStream{make([]jetstream.Stream, *nLogs), make([]int, *nLogs)}
	parallel(*nLogs, 8, func(i int) {
		retry(attempt, func() (err error) {
			short, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if j.streams[i], err = js.Stream(short, logs[i]); err == nil {
				j.leaders[i], err = leaderOf(j.streams[i].CachedInfo().Cluster)
				return err
			}
			_, refusal := js.CreateStream(short, jetstream.StreamConfig{Name: logs[i],
				Replicas: len(servers), AllowBatchPublish: *isFast})
			return errors.Join(err, refusal)
		})
	})
	return j
}

func (j jetStream) leader() int { return j.leaders[0] }

func (j jetStream) held() (n int64) {
	for _, stream := range j.streams {
		n += int64(must(stream.Info(ctx)).State.Msgs)
	}
	return n
}

// The reply subject of each message has the id of its batch, its number, and whether it starts (0),
// continues (1) or commits (2) the batch.
func publishFast(connection *nats.Conn, subject string, values [][]byte) error {
	inbox := nats.NewInbox()
	answers := must(connection.SubscribeSync(inbox + ".>"))
	defer answers.Unsubscribe()
	for i, value := range values {
		operation := min(i, 1)
		if i == len(values)-1 {
			operation = 2
		}
		reply := fmt.Sprintf("%s.%d.fail.%d.%d.$FI", inbox, len(values), i+1, operation)
		check(connection.PublishRequest(subject, reply, value))
	}
	for {
		var answer struct {
			Type  string
			Count int
		}
		data := must(answers.NextMsg(patience)).Data
		check(json.Unmarshal(data, &answer))
		if answer.Count == len(values) {
			return nil
		} else if answer.Type != "ack" {
			return errors.New(string(data))
		}
	}
}

func (j jetStream) writer() func(int, [][]byte) error {
	clients := make([]jetstream.JetStream, len(servers))
	for _, leader := range j.leaders {
		if clients[leader] == nil {
			clients[leader] = dialNats(servers[leader])
		}
	}
	return func(log int, values [][]byte) (err error) {
		js, answers := clients[j.leaders[log]], make([]jetstream.PubAckFuture, len(values))
		if *isFast && len(values) > 1 {
			return publishFast(js.Conn(), logs[log], values)
		}
		for i, value := range values {
			if answers[i], err = js.PublishAsync(logs[log], value); err != nil {
				return err
			}
		}
		for _, answer := range answers {
			select {
			case <-answer.Ok():
			case err = <-answer.Err():
			}
		}
		return err
	}
}

// An ordered consumer to which the server pushes is the cheapest kind of reader.
func (j jetStream) follow(take func([]byte)) {
	js := must(dialNats(servers[j.leader()]).Conn().JetStream(nats.MaxWait(patience)))
	must(js.Subscribe(logs[0], func(m *nats.Msg) { take(m.Data) }, nats.OrderedConsumer(),
		nats.BindStream(logs[0])))
}

func (j jetStream) worker() func() {
	var leader int
	shared := must(j.streams[0].CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "w"}))
	retry(attempt, func() (err error) {
		leader, err = leaderOf(must(shared.Info(ctx)).Cluster)
		return err
	})
	// Unlike Consumer.Next, which subscribes for each call, this sends one request for a job.
	connection, next := dialNats(servers[leader]).Conn(), "$JS.API.CONSUMER.MSG.NEXT."+logs[0]+".w"
	jobs := must(connection.SubscribeSync(nats.NewInbox()))
	return func() {
		check(connection.PublishRequest(next, jobs.Subject, []byte("1")))
		check(must(jobs.NextMsg(patience)).AckSync())
	}
}

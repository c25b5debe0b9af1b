// Loads for Kafka whose consumers use fetch sessions and followers, if the servers offer these.
package main

import (
	"flag"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	nSingles   = flag.Int("singles", 0, "Kafka: count the bytes for this number of single records")
	nConsumers = flag.Int("consumers", 0, "Kafka: clients that each read the backlog for --seconds")
	hasRacks   = flag.Bool("racks", false, "these clients are in the racks 1, 2 and 3")
)

type traffic struct{ atomic.Int64 }

func (t *traffic) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, call kgo.BrokerE2E) {
	t.Add(int64(call.BytesWritten + call.BytesRead))
}

// Writes to the first ten partitions in turn, and waits each time for a consumer of all partitions.
func (k kafka) singles() {
	var moved traffic
	k.held()
	client := dialKafka(kgo.ConsumeTopics(logs[0]), kgo.WithHooks(&moved), kgo.ProducerLinger(0),
		kgo.FetchMaxWait(500*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 2 { // the first round opens the sessions
		before, first := moved.Load(), time.Now()
		for i := range int32(*nSingles) {
			check(client.ProduceSync(ctx, &kgo.Record{Topic: logs[0], Partition: i % 10, Value: values(1)[0]}).FirstErr())
			check(client.PollFetches(ctx).Err())
		}
		reportRate(int64(*nSingles), first)
		result["bytes"] = moved.Load() - before
	}
}

func (k kafka) consumers() {
	var received atomic.Int64
	end := k.held()
	for i := range *nConsumers {
		left, options := end, []kgo.Opt{kgo.ConsumeTopics(logs[0])}
		if *hasRacks {
			options = append(options, kgo.Rack(fmt.Sprint(i%len(servers)+1)))
		}
		go poll(dialKafka(options...), func([]byte) {
			received.Add(1)
			if left--; left == 0 {
				log.Fatal("error: the backlog is too short for --seconds")
			}
		})
	}
	time.Sleep(time.Duration(*warmup) * time.Second)
	before, first := received.Load(), time.Now()
	time.Sleep(time.Duration(*seconds) * time.Second)
	reportRate(received.Load()-before, first)
}

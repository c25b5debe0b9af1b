// The load with franz-go. kafka_load.py describes its arguments and lines.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal("error: ", err)
	}
	return value
}

func dial(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(os.Args[2], ",")...),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)))...))
}

func answer(r *kgo.Record, err error) {
	switch {
	case err == nil:
		fmt.Println("acknowledged", string(r.Key), r.Partition, r.Offset, time.Now().UnixMilli())
	case errors.Is(err, kgo.ErrRecordTimeout) || errors.Is(err, kerr.RequestTimedOut):
		fmt.Println("unknown", string(r.Key), err)
	default:
		fmt.Println("failed", string(r.Key), err)
	}
}

func produce(topic string) {
	client := dial(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		client.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(must(strconv.Atoi(words[0]))),
			Key: []byte(words[1]), Value: []byte(words[2])}, answer)
	}
	must(0, errors.Join(lines.Err(), client.Flush(ctx)))
}

func printRecord(r *kgo.Record) {
	fmt.Println("record", string(r.Key), r.Partition, r.Offset, crc32.ChecksumIEEE(r.Value))
}

func consume(topic string, nPartitions int) {
	starts := map[int32]kgo.Offset{}
	for i := range int32(nPartitions) {
		starts[i] = kgo.NewOffset().At(0)
	}
	client := dial(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	for {
		fetches := client.PollFetches(ctx)
		fetches.EachRecord(printRecord)
		if err := fetches.Err(); err != nil {
			fmt.Println("error", err)
			return
		}
	}
}

func member(topic, group string, session time.Duration) {
	var lock sync.Mutex
	pending := map[int32]*kgo.Record{}
	assigned := func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		for _, p := range partitions[topic] {
			fmt.Println("assigned", p, time.Now().UnixMilli())
		}
	}
	revoked := func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		lock.Lock()
		defer lock.Unlock()
		for _, p := range partitions[topic] {
			delete(pending, p)
		}
	}
	client := dial(kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.DisableAutoCommit(),
		kgo.SessionTimeout(session), kgo.HeartbeatInterval(session/15), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(assigned), kgo.OnPartitionsRevoked(revoked),
		kgo.OnPartitionsLost(revoked))
	for ; ; time.Sleep(50 * time.Millisecond) {
		fetches := client.PollFetches(nil) // does not wait
		fetches.EachError(func(_ string, _ int32, err error) {
			if rejoins := new(kgo.ErrGroupSession); !errors.As(err, &rejoins) {
				fmt.Println("error", err)
			}
		})
		lock.Lock()
		fetches.EachRecord(func(r *kgo.Record) { printRecord(r); pending[r.Partition] = r })
		if err := client.CommitRecords(ctx, slices.Collect(maps.Values(pending))...); err != nil {
			log.Print(err)
		} else {
			for p, r := range pending {
				fmt.Println("committed", p, r.Offset+1, time.Now().UnixMilli())
			}
			clear(pending)
		}
		lock.Unlock()
		client.AllowRebalance()
	}
}

func main() {
	switch os.Args[1] {
	case "produce":
		produce(os.Args[3])
	case "member":
		member(os.Args[3], os.Args[4], must(time.ParseDuration(os.Args[5]+"ms")))
	default:
		consume(os.Args[3], must(strconv.Atoi(os.Args[4])))
	}
}

// The load with franz-go. kafka_load.py describes its arguments and lines.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log"
	"os"
	"strconv"
	"strings"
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

func consume(topic string, nPartitions int) {
	starts := map[int32]kgo.Offset{}
	for i := range int32(nPartitions) {
		starts[i] = kgo.NewOffset().At(0)
	}
	client := dial(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	for {
		fetches := client.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) {
			fmt.Println("record", string(r.Key), r.Partition, r.Offset, crc32.ChecksumIEEE(r.Value))
		})
		if err := fetches.Err(); err != nil {
			fmt.Println("error", err)
			return
		}
	}
}

func main() {
	if os.Args[1] == "produce" {
		produce(os.Args[3])
	} else {
		consume(os.Args[3], must(strconv.Atoi(os.Args[4])))
	}
}

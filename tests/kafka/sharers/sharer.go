// The share consumer with franz-go. sharer.py describes its arguments and lines.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var failed sync.Map // the partitions whose acknowledgements have failed since the last poll

func noteResults(_ *kgo.Client, results kgo.ShareAckResults) {
	for _, result := range results {
		if result.Err != nil {
			failed.Store(result.Partition, true)
			fmt.Println("error", result.Err)
		}
	}
}

func acknowledge(ctx context.Context, client *kgo.Client, records []*kgo.Record) {
	var finished, renewed []*kgo.Record
	failed.Clear()
	for _, r := range records {
		switch key := string(r.Key); {
		case strings.Contains(key, "release") && r.DeliveryCount() == 1:
			r.Ack(kgo.AckRelease)
			continue
		case strings.Contains(key, "reject"):
			r.Ack(kgo.AckReject)
		case strings.Contains(key, "renew"):
			renewed = append(renewed, r)
		default:
			r.Ack(kgo.AckAccept)
		}
		finished = append(finished, r)
	}
	for began := time.Now(); len(renewed) > 0 && time.Since(began) < 5*time.Second; {
		client.MarkAcks(kgo.AckRenew, renewed...)
		client.FlushAcks(ctx)
		time.Sleep(200 * time.Millisecond)
	}
	for _, r := range renewed {
		r.Ack(kgo.AckAccept)
	}
	if client.FlushAcks(ctx) != nil {
		return
	}
	for _, r := range finished {
		if _, has := failed.Load(r.Partition); !has {
			fmt.Printf("confirmed %s %d\n", r.Key, time.Now().UnixMilli())
		}
	}
}

func main() {
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.ShareGroup(os.Args[2]), kgo.ConsumeTopics(os.Args[3]), kgo.ClientID("franz-go"),
		kgo.ShareAckCallback(noteResults), kgo.AlwaysRetryEOF(),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, stop := context.WithCancel(context.Background())
	go func() { io.Copy(io.Discard, os.Stdin); stop() }()
	for fetches := client.PollFetches(ctx); ctx.Err() == nil; fetches = client.PollFetches(ctx) {
		fetches.EachError(func(_ string, _ int32, err error) { fmt.Println("error", err) })
		fetches.EachRecord(func(r *kgo.Record) {
			fmt.Printf("record %s %d\n", r.Key, r.DeliveryCount())
		})
		if os.Args[4] == "explicit" {
			acknowledge(ctx, client, fetches.Records())
		}
	}
}

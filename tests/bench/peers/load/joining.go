package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	recordEvery = 250 * time.Millisecond // in each partition
	heartbeat   = 5 * time.Second        // Kafka's default
)

var nJoins = flag.Int("joins", 0, "Kafka: how often a member joins a KIP-848 group of --members")

type ownedPartition struct {
	owner, reader *kgo.Client // the reader got the last record
	readAt        time.Time
	pause         time.Duration // the longest time between two records
}

// A group of KIP-848, as the programs of its members see it.
type watchedGroup struct {
	sync.Mutex
	partitions []ownedPartition
	nRecords   int64
}

func (g *watchedGroup) add() *kgo.Client {
	change := func(isGain bool) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, client *kgo.Client, topics map[string][]int32) {
			g.Lock()
			defer g.Unlock()
			for _, i := range topics[logs[0]] {
				if p := &g.partitions[i]; !isGain {
					p.owner = nil
				} else if p.owner == nil {
					p.owner = client
				} else {
					check(fmt.Errorf("partition %d has two owners", i))
				}
			}
		}
	}
	client := dialKafka(kgo.ConsumerGroup(groupName(0)), kgo.ServerSideBalancer(),
		kgo.ConsumeTopics(logs[0]), kgo.OnPartitionsAssigned(change(true)),
		kgo.OnPartitionsRevoked(change(false)))
	go func() {
		for f := client.PollFetches(ctx); !f.IsClientClosed(); f = client.PollFetches(ctx) {
			check(f.Err())
			g.Lock()
			now := time.Now()
			f.EachRecord(func(r *kgo.Record) {
				p := &g.partitions[r.Partition]
				p.reader, p.readAt, p.pause = client, now, max(p.pause, now.Sub(p.readAt))
				g.nRecords++
			})
			g.Unlock()
		}
	}()
	return client
}

// Waits until n members have even shares, and each partition's owner has got a record of it.
func (g *watchedGroup) settle(n int) {
	retry(10*time.Millisecond, func() error {
		g.Lock()
		defer g.Unlock()
		shares, least := map[*kgo.Client]int{}, *nPartitions/n
		for i, p := range g.partitions {
			if p.owner == nil || p.owner != p.reader {
				return fmt.Errorf("nobody reads partition %d", i)
			}
			shares[p.owner]++
		}
		for _, share := range shares {
			if len(shares) != n || share < least || share > least+1 {
				return errors.New("the group is not balanced")
			}
		}
		return nil
	})
}

// Returns the longest pause during the action, of the partitions that have their old owner after it.
func (g *watchedGroup) pauseMs(action func()) (longest int64) {
	g.Lock()
	for i := range g.partitions {
		g.partitions[i].pause = 0
	}
	before := slices.Clone(g.partitions)
	g.Unlock()
	action()
	g.Lock()
	defer g.Unlock()
	for i, p := range g.partitions {
		if p.owner == before[i].owner {
			longest = max(longest, p.pause.Milliseconds(), time.Since(p.readAt).Milliseconds())
		}
	}
	return longest
}

func feedPartitions() {
	client := dialKafka(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range time.Tick(recordEvery) {
		var records []*kgo.Record
		for i, value := range values(*nPartitions) {
			records = append(records, &kgo.Record{Topic: logs[0], Partition: int32(i), Value: value})
		}
		check(client.ProduceSync(ctx, records...).FirstErr())
	}
}

func (k kafka) joins() {
	g := &watchedGroup{partitions: make([]ownedPartition, *nPartitions)}
	go feedPartitions()
	for range *nMembers {
		g.add()
		time.Sleep(heartbeat / time.Duration(*nMembers)) // spreads their heartbeats
	}
	g.settle(*nMembers)
	// franz-go falls back to the classic protocol without an error.
	describe := kmsg.ConsumerGroupDescribeRequest{Groups: []string{groupName(0)}}
	if len(must(describe.RequestWith(ctx, k.client)).Groups[0].Members) != *nMembers {
		check(errors.New("the members do not use KIP-848"))
	}
	var settled, pauses, usual []int64
	for range *nJoins {
		var newcomer *kgo.Client
		time.Sleep(heartbeat) // all members take the last epoch
		usual = append(usual, g.pauseMs(func() { time.Sleep(heartbeat) }))
		pauses = append(pauses, g.pauseMs(func() {
			first := time.Now()
			newcomer = g.add()
			g.settle(*nMembers + 1)
			settled = append(settled, time.Since(first).Milliseconds())
		}))
		newcomer.Close()
		g.settle(*nMembers)
	}
	result["settled_ms"], result["pause_ms"], result["usual_pause_ms"] = settled, pauses, usual
	g.Lock()
	reportRate(g.nRecords, began)
}

// Loads for Kafka's share groups. By default, franz-go asks for 500 records in each fetch.
package main

import (
	"flag"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	nSharers = flag.Int("sharers", 0, "Kafka: consumers of each share group, which accept the backlog")
	isShared = flag.Bool("shared", false, "Kafka: --readers are consumers of a share group")
	isIdle   = flag.Bool("idle", false, "Kafka: --groups share groups accept the backlog, and leave")
)

// Returns a consumer of a group that begins with the earliest record.
func (k kafka) sharer(group string, options ...kgo.Opt) *kgo.Client {
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}}}}}
	must(request.RequestWith(ctx, k.client))
	return dialKafka(append(options, kgo.ShareGroup(group),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { check(results.Error()) }))...)
}

// Returns the number of records in a poll. The next fetch carries their acceptance.
func accept(client *kgo.Client) int64 {
	fetches := client.PollFetches(ctx)
	check(fetches.Err())
	client.MarkAcks(kgo.AckAccept)
	return int64(fetches.NumRecords())
}

// The consumers have --warmup to get their partitions. The time runs from 10 % of the backlog to
// 70 %, because Kafka loads its state at the first fetch, and partitions end at different times.
func (k kafka) shareBacklog() {
	var accepted atomic.Int64
	var options []kgo.Opt
	if *nPartitions == 1 { // a prefetch would wait for the locks of the consumer's own records
		options = append(options, kgo.MaxConcurrentFetches(0))
	}
	n, clients := k.held(), make([]*kgo.Client, *nSharers)
	parallel(*nSharers, connecting, func(i int) {
		clients[i] = k.sharer(groupName(0), slices.Clone(options)...)
		clients[i].PauseFetchTopics(logs[0])
		clients[i].AddConsumeTopics(logs[0])
	})
	time.Sleep(time.Duration(*warmup) * time.Second)
	for _, client := range clients {
		go func() {
			for client.ResumeFetchTopics(logs[0]); ; {
				accepted.Add(accept(client))
			}
		}()
	}
	waitFor(&accepted, n/10)
	before, first := accepted.Load(), time.Now()
	waitFor(&accepted, n*7/10)
	reportRate(accepted.Load()-before, first)
}

func (k kafka) leaveIdle() {
	n, first := k.held(), time.Now()
	parallel(*nGroups, connecting, func(i int) {
		client := k.sharer(groupName(i), kgo.ConsumeTopics(logs[0]))
		for left := n; left > 0; left -= accept(client) {
		}
		client.Close()
	})
	reportRate(n*int64(*nGroups), first)
}

package main

import (
	"errors"
	"flag"
	"math/rand"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	linger      = flag.Duration("linger", 0, "Kafka: how long a producer waits for more records")
	nPartitions = flag.Int("partitions", 1, "Kafka: partitions of each topic")
	isCrowd     = flag.Bool("crowd", false, "Kafka: each topic has a client that writes and reads it")
	isCompacted = flag.Bool("compacted", false, "Kafka: new topics are compacted")
	noView      = flag.Bool("no-view", false, "replog: they have no key-value view")
	lagMs       = flag.String("lag-ms", "", "Kafka: their max.compaction.lag.ms")
	isLarge     = flag.Bool("large", false, "Kafka: new topics and producers take batches of 12 MiB")
	clientID    = flag.String("client-id", "kgo", "Kafka: the client id")
	retentionMs = flag.String("retention-ms", "", "Kafka: retention.ms of new topics")
)

const largeBytes = 12 << 20

// A log is a topic, and workers are a share group.
type kafka struct {
	client *kgo.Client
	admin  *kadm.Client
}

func dialKafka(options ...kgo.Opt) *kgo.Client {
	options = append(append(options, kgo.ClientID(*clientID)), credentials()...)
	if *isLarge {
		options = append(options, kgo.ProducerBatchMaxBytes(largeBytes))
	}
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(servers...),
		kgo.MetadataMinAge(attempt), kgo.RetryBackoffFn(func(int) time.Duration { return attempt }))...))
}

// Deletes the topics of earlier loads, too: a restart would lose the work of Java's compiler.
func newKafka() system {
	client := dialKafka()
	k := kafka{client, kadm.NewClient(client)}
	settings := map[string]*string{}
	if *isCompacted {
		settings["cleanup.policy"] = kadm.StringPtr("compact")
	}
	if *isLarge {
		settings["max.message.bytes"] = kadm.StringPtr(strconv.Itoa(largeBytes))
	}
	if *noView {
		settings["replog.kv.view"] = kadm.StringPtr("false")
	}
	if *lagMs != "" {
		settings["max.compaction.lag.ms"] = lagMs
	}
	if *retentionMs != "" {
		settings["retention.ms"] = retentionMs
	}
	retry(attempt, func() error {
		topics, err := k.admin.ListTopics(ctx)
		if err != nil {
			return err
		}
		old := slices.DeleteFunc(topics.Names(), func(t string) bool { return slices.Contains(logs, t) })
		if len(old) > 0 {
			_, err = k.admin.DeleteTopics(ctx, old...)
			return errors.Join(errors.New("old topics are left"), err)
		}
		for _, topic := range logs {
			for i := range int32(*nPartitions) {
				if len(topics[topic].Partitions[i].ISR) != len(servers) {
					_, err = k.admin.CreateTopics(ctx, int32(*nPartitions), int16(len(servers)), settings,
						logs...)
					return errors.Join(errors.New("a topic lacks replicas"), err)
				}
			}
		}
		return nil
	})
	return k
}

func (k kafka) leader() int {
	return int(must(k.admin.ListTopics(ctx))[logs[0]].Partitions[0].Leader) - 1
}

func (k kafka) held() (n int64) {
	var ends kadm.ListedOffsets
	// A broker of Kafka may not know yet that it leads a new partition.
	retry(attempt, func() error {
		ends = must(k.admin.ListEndOffsets(ctx, logs...))
		return ends.Error()
	})
	ends.Each(func(end kadm.ListedOffset) { n += end.Offset })
	return n
}

func (kafka) writer() func(int, [][]byte) error {
	client := dialKafka(kgo.ProducerLinger(*linger), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(1<<16))
	return func(log int, values [][]byte) error {
		// ProduceSync would not linger.
		answers := make(chan error, len(values))
		answer := func(_ *kgo.Record, err error) { answers <- err }
		for _, value := range values {
			record := &kgo.Record{Topic: logs[log], Value: value}
			if *keyed {
				record.Key = strconv.AppendUint([]byte("bench-"), rand.Uint64(), 16)
			}
			client.Produce(ctx, record, answer)
		}
		for range values {
			if err := <-answers; err != nil {
				return err
			}
		}
		return nil
	}
}

func poll(client *kgo.Client, take func([]byte)) {
	for {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { take(record.Value) })
	}
}

func (k kafka) follow(take func([]byte)) {
	if *isShared {
		go poll(k.sharer(*name, kgo.ConsumeTopics(logs[0])), take)
	} else {
		go poll(dialKafka(kgo.ConsumeTopics(logs[0])), take)
	}
}

// Lets each client write to all partitions of its topic about every 2 s, and read the records.
func (k kafka) crowd() {
	var sent, received atomic.Int64
	clients, before := make([]*kgo.Client, *nLogs), k.held()
	round := func(i int) {
		var records []*kgo.Record
		for partition, value := range values(*nPartitions) {
			records = append(records,
				&kgo.Record{Topic: logs[i], Partition: int32(partition), Key: value[:8], Value: value})
		}
		check(clients[i].ProduceSync(ctx, records...).FirstErr())
		sent.Add(int64(len(records)))
	}
	parallel(*nLogs, connecting, func(i int) {
		clients[i] = dialKafka(kgo.ConsumeTopics(logs[i]), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(kgo.NoCompression()))
		round(i)
		go poll(clients[i], func([]byte) { received.Add(1) })
	})
	closedLoad(*nLogs, func(i int) {
		time.Sleep(time.Duration(rand.Int63n(int64(4 * time.Second))))
		round(i)
	})
	waitFor(&received, sent.Load())
	result["answered"], result["held"] = sent.Load(), k.held()-before
}

func (k kafka) worker() func() {
	client := k.sharer(*name, kgo.ConsumeTopics(logs[0]), kgo.ShareMaxRecords(1), kgo.ShareMaxRecordsStrict())
	return func() {
		var fetches kgo.Fetches
		for fetches.NumRecords() == 0 {
			fetches = client.PollRecords(ctx, 1)
			check(fetches.Err())
		}
		client.MarkAcks(kgo.AckAccept, fetches.Records()...)
		check(client.FlushAcks(ctx))
	}
}

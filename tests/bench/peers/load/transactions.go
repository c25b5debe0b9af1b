package main

import (
	"flag"
	"fmt"
	"log"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	nTransactors = flag.Int("transactors", 0, "Kafka: producers whose transactions have --batch records for each partition, and offsets")
	nTransacts   = flag.Int("transactions", 0, "Kafka: writes that many, and then measures a reader")
	abortEvery   = flag.Int("abort-every", 0, "Kafka: one of that many transactions aborts")
	nNewIds      = flag.Int("new-ids", 0, "Kafka: transactions, each with a new transactional id")

	topicID [16]byte // of the first log
)

func dialTransactor(id string) *kgo.Client {
	// Kafka refuses a transaction while it writes the markers of the last one. Long pauses
	// before the retries would count against it.
	const pause = 10 * time.Millisecond
	return must(kgo.NewClient(kgo.SeedBrokers(servers...), kgo.TransactionalID(id),
		kgo.ConcurrentTransactionsBackoff(time.Millisecond), kgo.MetadataMinAge(pause),
		kgo.RetryBackoffFn(func(int) time.Duration { return pause }), kgo.RequestRetries(10_000),
		kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1)))
}

// Begins a transaction, and writes records that all have this key.
func writeUndecided(client *kgo.Client, key string) {
	var records []*kgo.Record
	for i, value := range values(*nPartitions * *batch) {
		records = append(records,
			&kgo.Record{Topic: logs[0], Partition: int32(i / *batch), Key: []byte(key), Value: value})
	}
	check(client.BeginTransaction())
	check(client.ProduceSync(ctx, records...).FirstErr())
}

// franz-go itself commits offsets only for a member of a group, whose fetches would count too.
func sendOffsets(client *kgo.Client, id string, offset int64) {
	producer, epoch, err := client.ProducerID(ctx)
	check(err)
	topic := kmsg.TxnOffsetCommitRequestTopic{Topic: logs[0], TopicID: topicID}
	for p := range int32(*nPartitions) {
		topic.Partitions = append(topic.Partitions,
			kmsg.TxnOffsetCommitRequestTopicPartition{Partition: p, Offset: offset, LeaderEpoch: -1})
	}
	request := kmsg.TxnOffsetCommitRequest{TransactionalID: id, Group: id, ProducerID: producer,
		ProducerEpoch: epoch, Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{topic}}
	retry(time.Millisecond, func() error {
		return kerr.ErrorForCode(must(request.RequestWith(ctx, client)).Topics[0].Partitions[0].ErrorCode)
	})
}

// Returns after n records. A key that begins with "-" belongs to an aborted transaction.
func readCommitted(n int, take func(*kgo.Record)) {
	client := dialKafka(kgo.ConsumeTopics(logs[0]), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for n > 0 {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Key[0] == '-' {
				log.Fatal("error: the reader has got an aborted record")
			}
			take(r)
			n--
		})
	}
	go client.Close()
}

// Counts transactions. A reader then checks that all have arrived.
func smallTransactions() {
	var n atomic.Int64
	clients := make([]*kgo.Client, *nTransactors)
	transact := func(i int) {
		writeUndecided(clients[i], "k")
		sendOffsets(clients[i], fmt.Sprint(*name, "-", i), n.Add(1))
		check(clients[i].EndTransaction(ctx, kgo.TryCommit))
	}
	parallel(len(clients), connecting, func(i int) {
		clients[i] = dialTransactor(fmt.Sprint(*name, "-", i))
		transact(i)
	})
	closedLoad(len(clients), transact)
	readCommitted(int(n.Load())**nPartitions**batch, func(*kgo.Record) {})
}

// Measures from the call of a commit until a reader has all its records.
func commitLatency() {
	var seen tally
	client, arrived := dialTransactor(*name), make(chan time.Time, *nPartitions**batch)
	go readCommitted(1<<62, func(*kgo.Record) { arrived <- time.Now() })
	ticks := time.Tick(time.Second / time.Duration(*rate))
	for i := range (*warmup + *seconds) * *rate {
		<-ticks
		writeUndecided(client, "k")
		sendOffsets(client, *name, int64(i))
		called, last := time.Now(), time.Time{}
		check(client.EndTransaction(ctx, kgo.TryCommit))
		for range cap(arrived) {
			last = <-arrived
		}
		if i >= *warmup**rate {
			seen.latencies = append(seen.latencies, last.Sub(called))
		}
	}
	seen.report("")
}

// Counts the committed records that a reader gets in three passes.
func committedBacklog() {
	var turn, committed atomic.Int64
	parallel(*nTransactors, *nTransactors, func(i int) {
		client := dialTransactor(fmt.Sprint(*name, "-", i))
		for n := int(turn.Add(1)); n <= *nTransacts; n = int(turn.Add(1)) {
			commits := *abortEvery == 0 || n%*abortEvery != 0
			writeUndecided(client, map[bool]string{true: "k", false: "-"}[commits])
			check(client.EndTransaction(ctx, kgo.TransactionEndTry(commits)))
			if commits {
				committed.Add(int64(*nPartitions * *batch))
			}
		}
	})
	syscall.Sync()
	var first time.Time
	for pass := range 4 {
		if pass == 1 { // after a warm-up
			first = time.Now()
		}
		readCommitted(int(committed.Load()), func(*kgo.Record) {})
	}
	reportRate(3*committed.Load(), first)
}

// Flink, too, keeps its connections when it takes a new id. franz-go cannot, so these are raw requests.
func (k kafka) newIds() {
	var turn atomic.Int64
	before, first, leader := k.held(), time.Now(), k.leader()+1
	parallel(*nTransactors, *nTransactors, func(int) {
		broker := dialKafka().Broker(leader)
		for n := turn.Add(1); n <= int64(*nNewIds); n = turn.Add(1) {
			transactOnce(broker, fmt.Sprint(*name, "-", began.UnixMilli(), "-", n),
				*abortEvery == 0 || n%int64(*abortEvery) != 0)
		}
	})
	reportRate(int64(*nNewIds), first)
	result["answered"], result["held"] = *nNewIds, k.held()-before
}

func transactOnce(broker *kgo.Broker, id string, commits bool) {
	var p *kmsg.InitProducerIDResponse
	retry(attempt, func() error {
		p = must((&kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 60_000,
			ProducerID: -1, ProducerEpoch: -1}).RequestWith(ctx, broker))
		return kerr.ErrorForCode(p.ErrorCode)
	})
	record := kmsg.Record{Value: values(1)[0]}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	const transactional = 16
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{Magic: 2, Attributes: transactional, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, NumRecords: 1, Records: record.AppendTo(nil)}
	produced := must((&kmsg.ProduceRequest{TransactionID: &id, Acks: -1, Topics: []kmsg.ProduceRequestTopic{{
		Topic: logs[0], TopicID: topicID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: seal(b)}}}}}).RequestWith(ctx, broker))
	check(kerr.ErrorForCode(produced.Topics[0].Partitions[0].ErrorCode))
	check(kerr.ErrorForCode(must((&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p.ProducerID,
		ProducerEpoch: p.ProducerEpoch, Commit: commits}).RequestWith(ctx, broker)).ErrorCode))
}

func (k kafka) transactions() {
	_, topicID = k.target()
	switch {
	case *nNewIds > 0:
		k.newIds()
	case *nTransacts > 0:
		committedBacklog()
	case *rate > 0:
		commitLatency()
	default:
		smallTransactions()
	}
}

// The teller with franz-go. teller.py describes its arguments and lines.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func book(brokers, group, id string) error {
	ctx := context.Background()
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(strings.Split(brokers, ",")...),
		kgo.ClientID(id), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Second),
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(group), kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(400*time.Millisecond), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(time.Second), kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)))
	if err != nil {
		return err
	}
	defer session.Close()
	for turn := 0; ; turn++ {
		transfers := session.PollRecords(ctx, 5)
		if err := transfers.Err(); err != nil {
			return err
		}
		if err := session.Begin(); err != nil {
			return err
		}
		attempt, commits := rand.Text(), turn%4 != 1
		var entries []*kgo.Record
		for _, topic := range []string{"debits", "credits"} {
			transfers.EachRecord(func(r *kgo.Record) {
				entries = append(entries,
					&kgo.Record{Topic: topic, Partition: r.Partition, Key: r.Key, Value: []byte(attempt)})
			})
		}
		if err := session.ProduceSync(ctx, entries...).FirstErr(); err != nil {
			return err
		}
		if commits {
			fmt.Println("committing", attempt)
		}
		// After an abort, the session reads the same transfers again.
		hasCommitted, err := session.End(ctx, kgo.TransactionEndTry(commits))
		if err != nil {
			return err
		}
		if hasCommitted && len(entries) > 0 {
			fmt.Println("committed", attempt)
		}
	}
}

func main() {
	for ; ; time.Sleep(500 * time.Millisecond) {
		fmt.Printf("error %q\n", book(os.Args[1], os.Args[2], os.Args[3]))
	}
}

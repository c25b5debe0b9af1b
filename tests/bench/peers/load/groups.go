package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	nGroups    = flag.Int("groups", 1, "Kafka: consumer groups of the first topic")
	nMembers   = flag.Int("members", 0, "Kafka: members of each group; they commit, or --read")
	firstGroup = flag.Int("first-group", 0, "Kafka: the number in the name of the first group")
	every      = flag.Duration("every", 0, "Kafka: mean time between two commits of a member")
)

type member struct {
	*kgo.Client
	partition atomic.Int32 // one of those that it owns
	nAssigned atomic.Int32 // calls of its callback
}

func groupName(i int) string { return fmt.Sprint(*name, "-group-", *firstGroup+i) }

// Returns the members when all groups are stable. They do not fetch yet. The assignor is eager, as
// by default in Java and librdkafka, so that a stable group has assigned all partitions.
func (k kafka) join() []member {
	members := make([]member, *nGroups**nMembers)
	parallel(*nGroups, connecting, func(g int) {
		own := members[g**nMembers:][:*nMembers]
		for i := range own {
			m := &own[i]
			m.Client = dialKafka(kgo.ConsumerGroup(groupName(g)), kgo.DisableAutoCommit(),
				kgo.Balancers(kgo.RangeBalancer()),
				kgo.ConnIdleTimeout(4*time.Second), // 5,000 members would keep over 20,000 sockets
				kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) {
					for _, partition := range got[logs[0]] {
						m.partition.Store(partition)
					}
					m.nAssigned.Add(1)
				}))
			m.PauseFetchTopics(logs[0])
			m.AddConsumeTopics(logs[0])
		}
		retry(time.Second, func() error {
			groups, err := k.admin.DescribeGroups(ctx, groupName(g))
			if d := groups[groupName(g)]; d.State != "Stable" || len(d.Members) != *nMembers {
				return errors.Join(fmt.Errorf("%s is not stable", groupName(g)), err)
			}
			return nil
		})
	})
	time.Sleep(time.Second) // for the last callbacks
	for i := range members {
		members[i].nAssigned.Store(0)
	}
	return members
}

// Returns the sum of the committed offsets of all groups.
func (k kafka) committed() (n int64) {
	for g := range *nGroups {
		must(k.admin.FetchOffsets(ctx, groupName(g))).Each(func(o kadm.OffsetResponse) {
			check(o.Err)
			n += max(o.At, 0)
		})
	}
	return n
}

// Reads the topic, with a synchronous commit after each poll.
func (k kafka) readTogether(members []member) int64 {
	var received atomic.Int64
	n, first := k.held(), time.Now()
	for i := range members {
		go func(m *member) {
			for m.ResumeFetchTopics(logs[0]); ; {
				fetches := m.PollFetches(ctx)
				check(errors.Join(fetches.Err(), m.CommitUncommittedOffsets(ctx)))
				received.Add(int64(fetches.NumRecords()))
			}
		}(&members[i])
	}
	waitFor(&received, n)
	passed := time.Since(first).Seconds()
	result["seconds"], result["records_per_s"] = passed, float64(received.Load())/passed
	return n
}

// Lets each member commit the next offset of one partition, again and again.
func commitTogether(members []member) (n int64) {
	offsets := make([]int64, len(members))
	closedLoad(len(members), func(i int) {
		time.Sleep(time.Duration(2 * rand.Float64() * float64(*every)))
		check(members[i].CommitRecords(ctx, &kgo.Record{Topic: logs[0], LeaderEpoch: -1,
			Partition: members[i].partition.Load(), Offset: offsets[i]}))
		offsets[i]++
	})
	for _, offset := range offsets {
		n += offset
	}
	return n
}

func (k kafka) groups() {
	members := k.join()
	if *isRead {
		result["answered"] = k.readTogether(members)
	} else {
		result["answered"] = commitTogether(members)
	}
	result["held"] = k.committed()
	for i := range members {
		if members[i].nAssigned.Load() > 0 {
			check(errors.New("a group has rebalanced during the load"))
		}
	}
}

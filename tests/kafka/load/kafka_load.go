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
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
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

func option(name, value string) kgo.Opt {
	switch {
	case name == "group.id":
		return kgo.ConsumerGroup(value)
	case name == "group.instance.id":
		return kgo.InstanceID(value)
	case name == "group.protocol" && value == "consumer":
		return kgo.ServerSideBalancer()
	case name == "partition.assignment.strategy" && value == "range":
		return kgo.Balancers(kgo.RangeBalancer())
	case name == "session.timeout.ms":
		return kgo.SessionTimeout(must(time.ParseDuration(value + "ms")))
	case name == "heartbeat.interval.ms":
		return kgo.HeartbeatInterval(must(time.ParseDuration(value + "ms")))
	case name == "auto.offset.reset" && value == "earliest":
		return kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())
	case name == "auto.offset.reset" && value == "latest":
		return kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())
	case name == "isolation.level" && value == "read_committed":
		return kgo.FetchIsolationLevel(kgo.ReadCommitted())
	case name == "debug":
		return logger(kgo.LogLevelDebug)
	}
	panic("unknown setting " + name + "=" + value)
}

func logger(level kgo.LogLevel) kgo.Opt {
	return kgo.WithLogger(kgo.BasicLogger(os.Stderr, level, func() string {
		return fmt.Sprint(time.Now().UnixMilli(), " ")
	}))
}

// By default, franz-go suspects wrong settings, and gives up, if a member is killed before its first
// reply on a connection.
func dial(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(strings.Split(os.Args[2], ",")...),
		logger(kgo.LogLevelWarn), kgo.AlwaysRetryEOF())
	for _, arg := range os.Args[4:] {
		if name, value, isSetting := strings.Cut(arg, "="); isSetting {
			options = append(options, option(name, value))
		}
	}
	return must(kgo.NewClient(options...))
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
	fmt.Println("record", string(r.Key), r.Partition, r.Offset, crc32.ChecksumIEEE(r.Value),
		time.Now().UnixMilli())
}

func subscription(topic string, forget func(partition int32)) []kgo.Opt {
	report := func(event string, then func(int32)) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
			for _, p := range slices.Concat(slices.Collect(maps.Values(topics))...) {
				fmt.Println(event, p, time.Now().UnixMilli())
				then(p)
			}
		}
	}
	revoked := report("revoked", forget)
	options := []kgo.Opt{kgo.ConsumeTopics(topic), kgo.OnPartitionsLost(revoked),
		kgo.OnPartitionsAssigned(report("assigned", func(int32) {})),
		kgo.OnPartitionsRevoked(func(_ context.Context, client *kgo.Client, topics map[string][]int32) {
			if client.OptValue(kgo.DisableAutoCommit) == false { // as the default callback does
				if err := client.CommitUncommittedOffsets(ctx); err != nil {
					log.Print(err)
				}
			}
			revoked(ctx, client, topics)
		})}
	if strings.HasPrefix(topic, "^") {
		options = append(options, kgo.ConsumeRegex())
	}
	return options
}

// A lost session is no error: the client joins again, and reports its revoked partitions.
func printError(_ string, _ int32, err error) {
	if errors.As(err, new(*kgo.ErrDataLoss)) {
		fmt.Println("truncated", err)
	} else if !errors.As(err, new(*kgo.ErrGroupSession)) && !errors.Is(err, context.Canceled) {
		fmt.Println("error", err)
		os.Exit(1)
	}
}

func consume(topic string, nPartitions int) {
	options := subscription(topic, func(int32) {})
	if nPartitions > 0 {
		starts := map[int32]kgo.Offset{}
		for i := range int32(nPartitions) {
			starts[i] = kgo.NewOffset().At(0)
		}
		options = []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts})}
	}
	client := dial(append(options, kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
	for running, _ := signal.NotifyContext(ctx, syscall.SIGTERM); running.Err() == nil; {
		fetches := client.PollFetches(running)
		fetches.EachRecord(printRecord)
		fetches.EachError(printError)
	}
	client.Close()
}

func member(topic string) {
	var lock sync.Mutex
	pending := map[int32]*kgo.Record{}
	client := dial(append(subscription(topic, func(p int32) {
		lock.Lock()
		defer lock.Unlock()
		delete(pending, p)
	}), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll())...)
	for ; ; time.Sleep(50 * time.Millisecond) {
		fetches := client.PollFetches(nil) // does not wait
		fetches.EachError(printError)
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
		member(os.Args[3])
	default:
		consume(os.Args[3], must(strconv.Atoi(os.Args[4])))
	}
}

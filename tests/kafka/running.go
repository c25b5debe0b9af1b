// Does the same as running.py with franz-go. Arguments: BOOTSTRAP TOPIC [GROUP ASSIGNOR [INSTANCE]].
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx, args := context.Background(), os.Args[1:]
	options := []kgo.Opt{kgo.SeedBrokers(args[0]), kgo.DefaultProduceTopic(args[1])}
	reads := len(args) > 2
	if reads {
		options = append(options, kgo.ConsumeTopics(args[1]), kgo.ConsumerGroup(args[2]),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	}
	if reads && args[3] == "range" {
		options = append(options, kgo.Balancers(kgo.RangeBalancer()))
	}
	if len(args) > 4 {
		options = append(options, kgo.InstanceID(args[4]))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		log.Fatal(err)
	}
	for reads {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { fmt.Println(string(r.Value)) })
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		// franz-go fails a topic whose id has changed, until the program purges it.
		for errors.Is(client.ProduceSync(ctx, kgo.StringRecord(lines.Text())).FirstErr(), kerr.UnknownTopicID) {
			client.PurgeTopicsFromClient(args[1])
		}
	}
}

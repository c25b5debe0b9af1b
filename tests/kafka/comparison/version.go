// Prints the version of Kafka that franz-go derives from the APIs of the broker in its argument.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func main() {
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Args[1]))
	if err != nil {
		panic(err)
	}
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "tests", "1"
	reply, err := request.RequestWith(context.Background(), client)
	if err != nil {
		panic(err)
	}
	fmt.Println(kversion.FromApiVersionsResponse(reply).VersionGuess())
}

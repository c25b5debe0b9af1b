// Appends a record with the code that protoc generates for Go, and prints its value in the store.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"example.com/shop/replogv1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// The default codec of gRPC in Debian 12 is older than its protoc-gen-go, and fails on the
// generated messages. Programs with current modules do not need this one.
type codec struct{}

func (codec) Name() string                       { return "proto" }
func (codec) Marshal(v any) ([]byte, error)      { return proto.Marshal(v.(proto.Message)) }
func (codec) Unmarshal(data []byte, v any) error { return proto.Unmarshal(data, v.(proto.Message)) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	connection, err := grpc.Dial(os.Args[1], grpc.WithInsecure(),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(codec{})))
	check(err)
	client := replogv1.NewLogClient(connection)
	record := &replogv1.WriteRecord{Key: []byte("language"), Value: []byte("Go")}
	_, err = client.Append(ctx, &replogv1.AppendRequest{Records: []*replogv1.WriteRecord{record}})
	check(err)
	pair, err := client.Get(ctx, &replogv1.GetRequest{Key: record.Key})
	check(err)
	// grpc-go follows each reply with a PING, which the server must not take for a flood.
	for i := 0; i < 20000; i++ {
		_, err = client.Get(ctx, &replogv1.GetRequest{Key: record.Key, Stale: true})
		check(err)
	}
	fmt.Print(string(pair.Value))
}

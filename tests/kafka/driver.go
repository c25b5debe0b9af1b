// Drives franz-go for drivers.py: reads a job as JSON, and prints the records that it wrote or read.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

type record struct {
	Key, Value        []byte
	Headers           []kgo.RecordHeader
	Timestamp, Offset int64
	Partition         int32
}

// lossy breaks the connection after the 5th and the 20th Produce. It first gives the member time to
// append all that is in flight.
type lossy struct {
	net.Conn
	doomed atomic.Bool
}

var produces atomic.Int32

func (c *lossy) Write(p []byte) (int, error) {
	if len(p) > 6 && p[4] == 0 && p[5] == 0 {
		if n := produces.Add(1); n == 5 || n == 20 {
			c.doomed.Store(true)
		}
	}
	return c.Conn.Write(p)
}

func (c *lossy) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.doomed.Load() {
		time.Sleep(500 * time.Millisecond)
		return 0, os.NewSyscallError("read", syscall.ECONNRESET)
	}
	return n, err
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

type login struct{ Mechanism, User, Password, Ca string }

func (l login) options() []kgo.Opt {
	ca, err := os.ReadFile(l.Ca)
	must(err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	auth := scram.Auth{User: l.User, Pass: l.Password}
	return []kgo.Opt{kgo.DialTLSConfig(config), kgo.SASL(map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: l.User, Pass: l.Password}.AsMechanism(),
		"SCRAM-SHA-256": auth.AsSha256Mechanism(),
		"SCRAM-SHA-512": auth.AsSha512Mechanism()}[l.Mechanism])}
}

func main() {
	var job struct {
		Bootstrap    []string
		Topic, Codec string
		Group        string
		Records      []record
		Count, Limit int
		Lossy, Ping  bool
		Login        *login
	}
	must(json.NewDecoder(os.Stdin).Decode(&job))
	ctx := context.Background()
	options := []kgo.Opt{kgo.SeedBrokers(job.Bootstrap...),
		kgo.RecordPartitioner(kgo.ManualPartitioner())}
	add := func(wanted bool, more ...kgo.Opt) {
		if wanted {
			options = append(options, more...)
		}
	}
	codecs := map[string]kgo.CompressionCodec{"gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(),
		"zstd": kgo.ZstdCompression()}
	add(job.Codec != "", kgo.ProducerBatchCompression(codecs[job.Codec]))
	add(job.Limit > 0, kgo.ProducerBatchMaxBytes(int32(job.Limit)))
	add(job.Count > 0, kgo.ConsumeTopics(job.Topic))
	add(job.Group != "", kgo.ConsumerGroup(job.Group))
	dial := func(_ context.Context, network, host string) (net.Conn, error) {
		conn, err := net.Dial(network, host)
		return &lossy{Conn: conn}, err
	}
	add(job.Lossy, kgo.ProducerBatchMaxBytes(4096), kgo.Dialer(dial))
	if job.Login != nil {
		add(true, job.Login.options()...)
	}
	client, err := kgo.NewClient(options...)
	must(err)
	defer client.Close()
	if job.Ping {
		must(client.Ping(ctx))
	}

	var records []*kgo.Record
	for _, r := range job.Records {
		records = append(records, &kgo.Record{Topic: job.Topic, Key: r.Key, Value: r.Value,
			Headers: r.Headers, Timestamp: time.UnixMilli(r.Timestamp), Partition: r.Partition})
	}
	must(client.ProduceSync(ctx, records...).FirstErr())
	if job.Lossy && produces.Load() < 20 {
		log.Fatal("too few requests to lose two replies")
	}
	for len(records) < job.Count {
		fetches := client.PollFetches(ctx)
		must(fetches.Err())
		records = append(records, fetches.Records()...)
	}
	if job.Group != "" {
		must(client.CommitUncommittedOffsets(ctx))
	}
	var out []record
	for _, r := range records {
		out = append(out, record{r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli(), r.Offset,
			r.Partition})
	}
	must(json.NewEncoder(os.Stdout).Encode(out))
}

// Loads for Kafka that treat batches as bytes. They leave the processors to the servers.
package main

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"hash/crc32"
	"log"
	"os"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Positions in the header of a batch.
const lengthAt, epochAt, crcAt, attributesAt, lastDeltaAt, countAt, recordsAt = 8, 12, 17, 21, 23, 57, 61

var (
	prepared   = flag.String("prepared", "", "Kafka: send prepared batches of the lines of this file")
	codec      = flag.String("codec", "lz4", "of these batches: lz4 or zstd")
	nKeys      = flag.Int("keys", 8000, "different records in these batches")
	nRecords   = flag.Int("records", 0, "send this number in order, instead of sending for --seconds")
	firstMs    = flag.Int64("first-ms", began.UnixMilli()-3_600_000, "record i of --keys has this time plus i")
	isScan     = flag.Bool("scan", false, "Kafka: fetch the whole log until --seconds have passed, undecoded")
	fetchBytes = flag.Int("fetch-bytes", 1<<20, "of each fetch with --scan")
	searches   = flag.Int("searches", 0, "Kafka: search for this number of the times of --first-ms")
)

// Returns the attributes and the body of a batch. The frames are like those of librdkafka.
func compress(records []byte) (int16, []byte) {
	if *codec == "zstd" {
		return 4, must(zstd.NewWriter(nil, zstd.WithEncoderCRC(false))).EncodeAll(records, nil)
	}
	var frame bytes.Buffer
	w := lz4.NewWriter(&frame)
	check(w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)))
	must(w.Write(records))
	check(w.Close())
	return 3, frame.Bytes()
}

func encodeBatch(lines [][]byte, first int) []byte {
	var records []byte
	for i := range *batch {
		r := kmsg.Record{TimestampDelta64: int64(i), OffsetDelta: int32(i), Value: lines[(first+i)%len(lines)],
			Key: fmt.Appendf(nil, "%08x", crc32.ChecksumIEEE(binary.BigEndian.AppendUint32(nil, uint32(first+i))))}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		records = r.AppendTo(records)
	}
	b := kmsg.RecordBatch{Magic: 2, NumRecords: int32(*batch), LastOffsetDelta: int32(*batch - 1),
		FirstTimestamp: *firstMs + int64(first), MaxTimestamp: *firstMs + int64(first+*batch-1),
		PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
	b.Attributes, b.Records = compress(records)
	return seal(b)
}

// Encodes a batch, with its length and its checksum.
func seal(b kmsg.RecordBatch) []byte {
	b.Length = int32(recordsAt - epochAt + len(b.Records))
	data := b.AppendTo(nil)
	binary.BigEndian.PutUint32(data[crcAt:], crc32.Checksum(data[attributesAt:], crc32.MakeTable(crc32.Castagnoli)))
	return data
}

// Returns the leader of the first log, once that serves it, and the id of the topic.
func (k kafka) target() (*kgo.Broker, [16]byte) {
	k.held()
	return k.client.Broker(k.leader() + 1), must(k.admin.ListTopics(ctx))[logs[0]].ID
}

func (k kafka) sendPrepared() {
	lines := bytes.Split(bytes.TrimSpace(must(os.ReadFile(*prepared))), []byte("\n"))
	var batches [][]byte
	for first := 0; first < *nKeys; first += *batch {
		batches = append(batches, encodeBatch(lines, first))
	}
	var sent atomic.Int64
	leader, id := k.target()
	send := func(int) {
		request := kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: logs[0], TopicID: id,
				Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batches[int(sent.Add(1)-1)%len(batches)]}}}}}
		check(kerr.ErrorForCode(must(request.RequestWith(ctx, leader)).Topics[0].Partitions[0].ErrorCode))
	}
	before, first := k.held(), time.Now()
	if *nRecords > 0 {
		parallel(*nRecords / *batch, 1, send)
		reportRate(int64(*nRecords), first)
	} else {
		closedLoad(*inflight, send)
	}
	result["answered"], result["held"] = sent.Load()*int64(*batch), k.held()-before
}

// Returns the offset after the last whole batch, and the number of records up to there.
func skim(data []byte) (next, n int64) {
	number := func(at int) int64 { return int64(binary.BigEndian.Uint32(data[at:])) }
	for len(data) >= recordsAt && int64(len(data)) >= epochAt+number(lengthAt) {
		next, n = int64(binary.BigEndian.Uint64(data))+number(lastDeltaAt)+1, n+number(countAt)
		data = data[epochAt+number(lengthAt):]
	}
	return next, n
}

// Reports the records of all passes in `count`, and those of the last pass in `pass`.
func (k kafka) scan() {
	leader, id := k.target()
	request, partition := kmsg.NewFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	request.MaxWaitMillis, request.MinBytes, partition.PartitionMaxBytes = 500, 1, int32(*fetchBytes)
	total, end, first := int64(0), k.held(), time.Now()
	for total == 0 || time.Since(first).Seconds() < float64(*seconds) {
		before := total
		for partition.FetchOffset = 0; partition.FetchOffset < end; {
			request.Topics = []kmsg.FetchRequestTopic{{Topic: logs[0], TopicID: id,
				Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
			got := must(request.RequestWith(ctx, leader)).Topics[0].Partitions[0]
			check(kerr.ErrorForCode(got.ErrorCode))
			next, n := skim(got.RecordBatches)
			partition.FetchOffset, total = max(next, partition.FetchOffset), total+n
		}
		result["pass"] = total - before
	}
	reportRate(total, first)
}

func (k kafka) search() {
	end, first := k.held(), time.Now()
	for i := range int64(*searches) {
		wanted := end*(i+1)/int64(*searches) - 1
		found := must(k.admin.ListOffsetsAfterMilli(ctx, *firstMs+wanted, logs[0]))[logs[0]][0]
		if found.Offset != wanted {
			log.Fatalf("error: the search for offset %d has returned %+v", wanted, found)
		}
	}
	reportRate(int64(*searches), first)
}

// The loads of many clients, readers and keys for a peer. It is compiled with crowd_etcd.go or
// crowd_nats.go, which define connect and the type client. The options and the JSON fields are
// those of `replog bench`. The process ends without closing its clients.
package main

import (
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

const (
	timeout      = 10 * time.Second // of a call, as in replog's client
	patience     = 30 * time.Second // until the cluster serves
	importLimit  = 45 * time.Second // a longer import ends early
	probePause   = 5 * time.Millisecond
	fillBatch    = 100
	fillInflight = 16
	getThreads   = 32
	connecting   = 32 // clients that connect at the same time
)

var (
	endpoints = flag.String("e", "", "URL,URL,URL")
	size      = flag.Int("size", 256, "bytes in a value")
	seconds   = flag.Int("seconds", 5, "measured time")
	warmup    = flag.Int("warmup", 1, "time before that")
	nClients  = flag.Int("clients", 1, "clients that append")
	inflight  = flag.Int("inflight", 1, "appends in flight of each")
	rate      = flag.Int("rate", 0, "appends that are due per second")
	nReaders  = flag.Int("readers", 0, "clients that follow the appends")
	nIdle     = flag.Int("idle-readers", 0, "clients that follow prefixes without traffic")
	fillTo    = flag.Int64("fill", 0, "keys to write")
	getTo     = flag.Int64("get", 0, "keys to choose from")

	began  = time.Now()
	result = map[string]interface{}{}
)

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// The calls that end between from and end; the zero time means no limit.
type tally struct {
	sync.Mutex
	from, end time.Time
	latencies []time.Duration
	errors    int
}

// Begins the warm-up, after which calls count.
func (t *tally) start() {
	t.from = time.Now().Add(time.Duration(*warmup) * time.Second)
	t.end = t.from.Add(time.Duration(*seconds) * time.Second)
}

// Returns true if the call counts.
func (t *tally) add(sent time.Time, err error) bool {
	now := time.Now()
	t.Lock()
	defer t.Unlock()
	if err != nil {
		t.errors++
	}
	if err != nil || now.Before(t.from) || (!t.end.IsZero() && !now.Before(t.end)) {
		return false
	}
	t.latencies = append(t.latencies, now.Sub(sent))
	return true
}

func (t *tally) report(prefix string) int {
	t.Lock()
	defer t.Unlock()
	n := len(t.latencies)
	sort.Slice(t.latencies, func(i, j int) bool { return t.latencies[i] < t.latencies[j] })
	result[prefix+"count"], result[prefix+"errors"] = n, t.errors
	for name, percent := range map[string]int{"p50_us": 50, "p99_us": 99, "max_us": 100} {
		if n > 0 {
			result[prefix+name] = t.latencies[(n*percent+99)/100-1].Microseconds()
		}
	}
	return n
}

// Calls f(0) to f(n-1), up to `width` of them at the same time.
func parallel(n, width int, f func(i int)) {
	var wg sync.WaitGroup
	room := make(chan bool, width)
	for i := 0; i < n; i++ {
		room <- true
		wg.Add(1)
		go func(i int) { f(i); <-room; wg.Done() }(i)
	}
	wg.Wait()
}

func letters() []byte {
	value := make([]byte, *size)
	for i := range value {
		value[i] = byte('a' + rand.Intn(26))
	}
	return value
}

func closedLoad(clients []client) {
	var t tally
	value, counts, n := letters(), make([]int64, len(clients)), len(clients)**inflight
	t.start()
	parallel(n, n, func(i int) {
		for sent := time.Now(); sent.Before(t.end); sent = time.Now() {
			if t.add(sent, clients[i%len(clients)].append(value)) {
				atomic.AddInt64(&counts[i%len(clients)], 1)
			}
		}
	})
	sort.Slice(counts, func(i, j int) bool { return counts[i] < counts[j] })
	result["records_per_s"] = t.report("") / *seconds
	result["slowest_client_count"] = counts[0]
}

// A value begins with the time when it was due, or with 0 in the warm-up. Returns the number of
// measured appends that succeeded.
func openLoad(c client) int64 {
	var t tally
	base, first := letters(), time.Now()
	parallel((*warmup+*seconds)**rate, 1024, func(i int) {
		due := first.Add(time.Duration(i) * time.Second / time.Duration(*rate))
		time.Sleep(time.Until(due))
		value := append(make([]byte, 8), base[8:]...)
		if i < *warmup**rate {
			c.append(value)
			return
		}
		binary.LittleEndian.PutUint64(value, uint64(due.Sub(began)))
		t.add(due, c.append(value))
	})
	n := t.report("")
	result["records_per_s"] = n / *seconds
	return int64(n)
}

func appends(dial func() client) {
	var seen tally
	var failed, incomplete, acknowledged int64
	clients, received := make([]client, *nClients), make([]int64, *nReaders)
	parallel(*nClients, connecting, func(i int) {
		clients[i] = dial()
		must(clients[i].append(make([]byte, *size)))
	})
	fail := func() { atomic.AddInt64(&failed, 1) }
	parallel(*nIdle, connecting, func(i int) { dial().follow(fmt.Sprint("idle.", i), nil, fail) })
	parallel(*nReaders, connecting, func(i int) {
		dial().follow(logName, func(value []byte) {
			if due := binary.LittleEndian.Uint64(value); due != 0 {
				seen.add(began.Add(time.Duration(due)), nil)
				atomic.AddInt64(&received[i], 1)
			}
		}, fail)
	})
	if *rate > 0 {
		acknowledged = openLoad(clients[0])
	} else {
		closedLoad(clients)
	}
	until := time.Now().Add(timeout)
	for i := range received {
		for atomic.LoadInt64(&received[i]) < acknowledged && time.Now().Before(until) {
			time.Sleep(10 * time.Millisecond)
		}
		if atomic.LoadInt64(&received[i]) < acknowledged {
			incomplete++
		}
	}
	seen.report("reader_")
	result["readers_failed"], result["readers_incomplete"] = atomic.LoadInt64(&failed), incomplete
}

func key(number int64) string { return fmt.Sprintf("bench/%016x", uint64(number)*0x9e3779b97f4a7c15) }

// Gets keys of the first batch until `done` is closed.
func probe(c client, done chan bool) {
	var t tally
	for {
		select {
		case <-done:
			t.report("get_")
			return
		case <-time.After(probePause):
			sent := time.Now()
			err := c.get(key(rand.Int63n(fillBatch) % *fillTo))
			t.add(sent, nil) // a timeout is the slowest get
			if err != nil {
				t.add(sent, err)
			}
		}
	}
}

func fill(dial func() client) {
	var t tally
	var written int64
	c, first, done := dial(), time.Now(), make(chan bool)
	put := func(batch int) {
		sent, pairs := time.Now(), map[string][]byte{}
		if sent.Sub(first) > importLimit {
			return
		}
		random := rand.New(rand.NewSource(int64(batch)))
		for n := int64(batch) * fillBatch; n < *fillTo && len(pairs) < fillBatch; n++ {
			value := make([]byte, *size)
			random.Read(value)
			pairs[key(n)] = value
		}
		if t.add(sent, c.putAll(pairs)) {
			atomic.AddInt64(&written, int64(len(pairs)))
		}
	}
	put(0)
	parallel(2, 2, func(task int) {
		if task == 0 {
			if *getTo > 0 {
				probe(dial(), done)
			}
			return
		}
		parallel(int((*fillTo-1)/fillBatch), fillInflight, func(i int) { put(i + 1) })
		took := time.Since(first).Seconds()
		result["records_per_s"], result["seconds"] = float64(written)/took, took
		result["ended_early"] = written < *fillTo
		if *getTo > 0 {
			time.Sleep(time.Duration(*seconds) * time.Second)
		}
		close(done)
	})
	t.report("")
}

func gets(c client) {
	var t tally
	t.start()
	parallel(getThreads, getThreads, func(int) {
		for sent := time.Now(); sent.Before(t.end); sent = time.Now() {
			t.add(sent, c.get(key(rand.Int63n(*getTo))))
		}
	})
	result["records_per_s"] = t.report("") / *seconds
}

func main() {
	flag.Parse()
	dial := connect(*endpoints)
	switch {
	case *fillTo > 0:
		fill(dial)
	case *getTo > 0:
		gets(dial())
	default:
		appends(dial)
	}
	must(json.NewEncoder(os.Stdout).Encode(result))
}

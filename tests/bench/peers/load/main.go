// Runs the loads of `replog bench` on Kafka, JetStream or etcd, with the same options and the same
// JSON. The first error ends the program.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	patience   = 3 * time.Minute        // until a cluster serves
	attempt    = 250 * time.Millisecond // of an append with --failover
	connecting = 32                     // clients that connect at the same time
	poolBytes  = 16 << 20               // from which the values are cut
)

var (
	endpoints = flag.String("e", "", "HOST:PORT,HOST:PORT,HOST:PORT")
	name      = flag.String("log", "bench", "prefix of the logs")
	nLogs     = flag.Int("logs", 1, "logs over which the appends are spread")
	size      = flag.Int("size", 1024, "bytes in a value")
	batch     = flag.Int("batch", 1, "records in an append")
	inflight  = flag.Int("inflight", 1, "appends in flight of each client")
	nClients  = flag.Int("clients", 1, "clients that append")
	rate      = flag.Int("rate", 0, "appends that are due per second")
	nReaders  = flag.Int("readers", 0, "clients that follow the appends")
	seconds   = flag.Int("seconds", 5, "measured time")
	warmup    = flag.Int("warmup", 1, "time before that")
	isRead    = flag.Bool("read", false, "read the first log from its start")
	isWatch   = flag.Bool("watch", false, "measure how fast another program fills the logs")
	nWorkers  = flag.Int("workers", 0, "clients that share the records of --jobs")
	nJobs     = flag.Int("jobs", 0, "records that are appended for the workers")
	isLeader  = flag.Bool("leader", false, "print the number of the member that leads the first log")
	isHeld    = flag.Bool("held", false, "print the number of records in the logs")
	keyed     = flag.Bool("keyed", false, "Kafka: records have random keys; in etcd they always have keys")
	failover  = flag.Bool("failover", false, "use all members, and repeat failed appends")

	ctx     = context.Background()
	began   = time.Now()
	pool    = make([]byte, poolBytes)
	servers []string
	logs    []string
	result  = map[string]any{}
)

// A cluster whose logs exist, and have all their replicas.
type system interface {
	// Returns the index in `servers` of the leader of the first log.
	leader() int
	// Returns the number of records in all logs.
	held() int64
	// Connects a client. Its function returns when all values are acknowledged.
	writer() func(log int, values [][]byte) error
	// Connects a client that passes on the records of the first log, from its start.
	follow(take func(value []byte))
	// Connects a client. Its function takes one job, and waits until the end of that is confirmed.
	worker() func()
}

func check(err error) {
	if err != nil {
		log.Fatal("error: ", err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func retry(pause time.Duration, f func() error) {
	until := time.Now().Add(patience)
	for err := f(); err != nil; err = f() {
		if time.Now().After(until) {
			check(err)
		}
		time.Sleep(pause)
	}
}

// Calls f(0) to f(n-1), up to `width` of them at the same time.
func parallel(n, width int, f func(i int)) {
	var wg sync.WaitGroup
	room := make(chan bool, width)
	for i := range n {
		room <- true
		wg.Go(func() { f(i); <-room })
	}
	wg.Wait()
}

func waitFor(counter *atomic.Int64, n int64) {
	retry(time.Millisecond, func() error {
		if got := counter.Load(); got < n {
			return fmt.Errorf("the readers have %d of %d records", got, n)
		}
		return nil
	})
}

type tally struct {
	sync.Mutex
	latencies []time.Duration
}

func (t *tally) add(sent time.Time) {
	latency := time.Since(sent)
	t.Lock()
	defer t.Unlock()
	t.latencies = append(t.latencies, latency)
}

func (t *tally) report(prefix string) {
	n := len(t.latencies)
	if n == 0 {
		log.Fatal("error: nothing was answered")
	}
	slices.Sort(t.latencies)
	result[prefix+"count"] = n
	result[prefix+"records_per_s"] = float64(n**batch) / float64(*seconds)
	for field, percent := range map[string]int{"p50_us": 50, "p99_us": 99, "max_us": 100} {
		result[prefix+field] = t.latencies[(n*percent+99)/100-1].Microseconds()
	}
}

func reportRate(n int64, since time.Time) {
	result["count"], result["records_per_s"] = n, float64(n)/time.Since(since).Seconds()
}

func values(n int) [][]byte {
	made := make([][]byte, n)
	for i := range made {
		made[i] = pool[rand.Intn(poolBytes-*size):][:*size]
	}
	return made
}

// Repeats call(0) to call(n-1), each as fast as it returns.
func closedLoad(n int, call func(i int)) {
	var t tally
	from := time.Now().Add(time.Duration(*warmup) * time.Second)
	end := from.Add(time.Duration(*seconds) * time.Second)
	parallel(n, n, func(i int) {
		for sent := time.Now(); sent.Before(end); sent = time.Now() {
			call(i)
			if now := time.Now(); now.After(from) && (now.Before(end) || *failover) {
				t.add(sent)
			}
		}
	})
	t.report("")
}

// Appends at a fixed rate. A value begins with the time when it was due, or with 0 in the warm-up.
func openLoad(s system, send func(values [][]byte)) {
	var answers, seen tally
	var received atomic.Int64
	parallel(*nReaders, connecting, func(int) {
		s.follow(func(value []byte) {
			if due := binary.LittleEndian.Uint64(value); due != 0 {
				seen.add(began.Add(time.Duration(due)))
			}
			received.Add(1)
		})
	})
	waitFor(&received, s.held()*int64(*nReaders))
	first := time.Now()
	var wg sync.WaitGroup
	for i := range (*warmup + *seconds) * *rate {
		due := first.Add(time.Duration(i) * time.Second / time.Duration(*rate))
		value := append(make([]byte, 8), values(1)[0][8:]...)
		for time.Now().Before(due) { // time.Sleep can be a millisecond late
			rest := syscall.NsecToTimespec(int64(time.Until(due)))
			syscall.Nanosleep(&rest, nil)
		}
		wg.Go(func() {
			if i >= *warmup**rate {
				binary.LittleEndian.PutUint64(value, uint64(due.Sub(began)))
				defer answers.add(due)
			}
			send([][]byte{value})
		})
		runtime.Gosched()
	}
	wg.Wait()
	answers.report("")
	if *nReaders > 0 {
		waitFor(&received, s.held()*int64(*nReaders))
		seen.report("reader_")
	}
}

func appends(s system) {
	writers := make([]func(int, [][]byte) error, *nClients)
	parallel(*nClients, connecting, func(i int) { writers[i] = s.writer() })
	parallel(max(*nClients, *nLogs), 256, func(i int) {
		retry(attempt, func() error { return writers[i%*nClients](i%*nLogs, [][]byte{make([]byte, 8)}) })
	})
	var turn atomic.Int64
	before := s.held()
	send := func(client int, values [][]byte) {
		to := int(turn.Add(1)) % *nLogs
		if *failover {
			retry(10*time.Millisecond, func() error { return writers[client](to, values) })
		} else {
			check(writers[client](to, values))
		}
	}
	if *rate > 0 {
		openLoad(s, func(values [][]byte) { send(rand.Intn(*nClients), values) })
	} else {
		closedLoad(*nClients**inflight, func(i int) { send(i%*nClients, values(*batch)) })
	}
	if !*failover {
		result["answered"], result["held"] = turn.Load()*int64(*batch), s.held()-before
	}
}

func read(s system) {
	var received atomic.Int64
	n, first := s.held(), time.Now()
	s.follow(func([]byte) { received.Add(1) })
	for received.Load() < n && time.Since(first).Seconds() < float64(*seconds) {
		time.Sleep(5 * time.Millisecond)
	}
	passed := time.Since(first).Seconds()
	result["seconds"], result["records_per_s"] = passed, float64(received.Load())/passed
}

func watch(s system) {
	time.Sleep(time.Duration(*warmup) * time.Second)
	before, first := s.held(), time.Now()
	time.Sleep(time.Duration(*seconds) * time.Second)
	n := s.held()
	result["count"], result["records_per_s"] = n, float64(n-before)/time.Since(first).Seconds()
}

func work(s system) {
	write, workers := s.writer(), make([]func(), *nWorkers)
	parallel(*nJobs/100, 16, func(int) { check(write(0, values(100))) })
	for i := range workers {
		workers[i] = s.worker()
	}
	parallel(*nWorkers, *nWorkers, func(i int) { workers[i]() })
	closedLoad(*nWorkers, func(i int) { workers[i]() })
}

func main() {
	check(flag.CommandLine.Parse(os.Args[2:]))
	servers = strings.Split(*endpoints, ",")
	for i := range *nLogs {
		logs = append(logs, fmt.Sprint(*name, "-", i))
	}
	for i := range pool {
		pool[i] = byte('a' + rand.Intn(26))
	}
	s := map[string]func() system{"kafka": newKafka, "nats": newJetStream, "etcd": newEtcd}[os.Args[1]]()
	switch {
	case *isLeader:
		result["leader"] = s.leader() + 1
	case *isHeld:
		result["held"] = s.held()
	case *nAcls > 0:
		s.(kafka).grant()
	case *nWaiting > 0:
		s.(kafka).reconnect()
	case *nGuessers > 0:
		s.(kafka).guess()
	case *nTransactors > 0:
		s.(kafka).transactions()
	case *nSharers > 0:
		s.(kafka).shareBacklog()
	case *isIdle:
		s.(kafka).leaveIdle()
	case *nJoins > 0:
		s.(kafka).joins()
	case *nMembers > 0:
		s.(kafka).groups()
	case *prepared != "":
		s.(kafka).sendPrepared()
	case *isScan:
		s.(kafka).scan()
	case *searches > 0:
		s.(kafka).search()
	case *nSingles > 0:
		s.(kafka).singles()
	case *nConsumers > 0:
		s.(kafka).consumers()
	case *isRead:
		read(s)
	case *isWatch:
		watch(s)
	case *isCrowd:
		s.(kafka).crowd()
	case *nWorkers > 0:
		work(s)
	default:
		appends(s)
	}
	check(json.NewEncoder(os.Stdout).Encode(result))
}

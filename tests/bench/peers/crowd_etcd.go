// etcd for crowd.go: an append is a put of a new key, and a reader is a watch of a prefix.
package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

var (
	logName = fmt.Sprint("log.", began.UnixNano())
	nPuts   int64
)

type client struct{ *clientv3.Client }

func dial(urls ...string) client {
	c, err := clientv3.New(clientv3.Config{Endpoints: urls, DialTimeout: timeout})
	must(err)
	return client{c}
}

// Waits for a leader, and returns a function that opens a connection to it.
func connect(endpoints string) func() client {
	urls := strings.Split(endpoints, ",")
	c := dial(urls...)
	defer c.Close()
	for ; time.Since(began) < patience; time.Sleep(100 * time.Millisecond) {
		for _, url := range urls {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			status, err := c.Status(ctx, url)
			cancel()
			if err == nil && status.Leader != 0 && status.Leader == status.Header.MemberId {
				return func() client { return dial(url) }
			}
		}
	}
	must(errors.New("no leader"))
	return nil
}

func (c client) do(op clientv3.Op) (clientv3.OpResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return c.Do(ctx, op)
}

func (c client) append(value []byte) error {
	key := fmt.Sprintf("%s/%012d", logName, atomic.AddInt64(&nPuts, 1))
	_, err := c.do(clientv3.OpPut(key, string(value)))
	return err
}

func (c client) putAll(pairs map[string][]byte) error {
	var ops []clientv3.Op
	for key, value := range pairs {
		ops = append(ops, clientv3.OpPut(key, string(value)))
	}
	_, err := c.do(clientv3.OpTxn(nil, ops, nil))
	return err
}

func (c client) get(key string) error {
	answer, err := c.do(clientv3.OpGet(key))
	if err == nil && len(answer.Get().Kvs) != 1 {
		return errors.New("a key is missing")
	}
	return err
}

// Returns once the watch exists.
func (c client) follow(name string, take func([]byte), fail func()) {
	changes := c.Watch(context.Background(), name+"/", clientv3.WithPrefix(),
		clientv3.WithCreatedNotify())
	<-changes
	go func() {
		for change := range changes {
			for _, event := range change.Events {
				take(event.Kv.Value)
			}
		}
		fail()
	}()
}

package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// A record is a new key, a batch is a transaction, and a reader is a watch.
type etcd struct {
	leading int
	number  atomic.Int64 // of the last key
}

func dialEtcd(to ...string) *clientv3.Client {
	if *failover {
		to = servers
	}
	return must(clientv3.New(clientv3.Config{Endpoints: to}))
}

func newEtcd() system {
	client, e := dialEtcd(servers...), &etcd{}
	e.number.Store(began.UnixNano())
	retry(attempt, func() error {
		for e.leading = range servers {
			status, err := client.Status(ctx, servers[e.leading])
			if err == nil && status.Leader == status.Header.MemberId {
				return nil
			}
		}
		return errors.New("no leader")
	})
	return e
}

func (e *etcd) leader() int { return e.leading }

func (e *etcd) held() int64 {
	return must(dialEtcd(servers[e.leading]).Get(ctx, *name, clientv3.WithPrefix(),
		clientv3.WithCountOnly())).Count
}

func (e *etcd) writer() func(int, [][]byte) error {
	client, timeout := dialEtcd(servers[e.leading]), patience
	if *failover {
		timeout = attempt
	}
	return func(log int, values [][]byte) error {
		var puts []clientv3.Op
		for _, value := range values {
			puts = append(puts, clientv3.OpPut(fmt.Sprint(logs[log], "/", e.number.Add(1)), string(value)))
		}
		operation := puts[0]
		if len(puts) > 1 {
			operation = clientv3.OpTxn(nil, puts, nil)
		}
		limited, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err := client.Do(limited, operation)
		return err
	}
}

func (e *etcd) follow(take func([]byte)) {
	changes := dialEtcd(servers[e.leading]).Watch(ctx, logs[0], clientv3.WithPrefix(), clientv3.WithRev(1))
	go func() {
		for change := range changes {
			check(change.Err())
			for _, event := range change.Events {
				take(event.Kv.Value)
			}
		}
	}()
}

func (*etcd) worker() func() { panic("etcd has no shared consumers") }

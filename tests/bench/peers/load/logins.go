// Loads for Kafka with TLS, passwords and ACLs.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const user, password = "bench", "only for the benchmark"

var (
	tlsDir    = flag.String("tls", "", "Kafka: use TLS, with this directory of `replog tls init`")
	logsIn    = flag.Bool("login", false, "log in with SCRAM, instead of showing client.crt")
	nAcls     = flag.Int("acls", 0, "create that user, and this number of ACLs")
	nWaiting  = flag.Int("reconnect", 0, "clients that each append once more when the input ends")
	nGuessers = flag.Int("guessers", 0, "connections that send wrong passwords to the leader")
	mechanism = flag.String("mechanism", "PLAIN", "of these: PLAIN or SCRAM-SHA-256")
)

func tlsConfig() *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(*tlsDir + "/ca.crt")))
	if !*logsIn {
		config.Certificates = []tls.Certificate{
			must(tls.LoadX509KeyPair(*tlsDir+"/client.crt", *tlsDir+"/client.key"))}
	}
	return config
}

func credentials() (options []kgo.Opt) {
	if *tlsDir != "" {
		options = append(options, kgo.DialTLSConfig(tlsConfig()))
	}
	if *logsIn {
		options = append(options, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
	}
	return options
}

// One ACL gives the user its topics. The others are literal or prefixed in turn, and have similar
// names. A tenth of them belongs to that user, and a seventh denies.
func (k kafka) grant() {
	acls := make([]kmsg.CreateACLsRequestCreation, *nAcls)
	for i := range acls {
		acls[i] = kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic,
			ResourceName: fmt.Sprint(*name, "-", i, "x"), Principal: fmt.Sprint("User:app", i%5000),
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral + kmsg.ACLResourcePatternType(i%2),
			Host:                "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow}
		if i%20 < 2 {
			acls[i].Principal = "User:" + user
		}
		if i%7 == 1 {
			acls[i].PermissionType = kmsg.ACLPermissionTypeDeny
		}
	}
	acls[0].ResourceName, acls[0].ResourcePatternType = "bench", kmsg.ACLResourcePatternTypePrefixed
	for part := range slices.Chunk(acls, 1000) {
		request := kmsg.CreateACLsRequest{Creations: part}
		for _, r := range must(request.RequestWith(ctx, k.client)).Results {
			check(kerr.ErrorForCode(r.ErrorCode))
		}
	}
	check(must(k.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Password: password,
		Mechanism: kadm.ScramSha256, Iterations: 4096}})).Error())
	reportRate(int64(*nAcls), began)
}

// Prints a line when all clients are connected. Reports the times of the first and the last answer
// after the end of the input.
func (k kafka) reconnect() {
	var answers tally
	writers := make([]func(int, [][]byte) error, *nWaiting)
	parallel(*nWaiting, connecting, func(i int) {
		warming := dialKafka() // Java compiles the login in each broker
		must(new(kmsg.ApiVersionsRequest).RequestWith(ctx, warming.SeedBrokers()[i%len(servers)]))
		warming.Close()
		writers[i] = k.writer()
		check(writers[i](0, values(1)))
	})
	fmt.Println("connected")
	must(io.ReadAll(os.Stdin))
	first := time.Now()
	parallel(*nWaiting, *nWaiting, func(i int) {
		check(writers[i](0, values(1)))
		answers.add(first)
	})
	answers.report("")
	result["min_us"] = answers.latencies[0].Microseconds()
}

// Sends a request in a version without tagged fields. Returns nil if the server closes the
// connection, as replog does with a password that has waited too long for its check.
func exchange(conn io.ReadWriter, request kmsg.Request) kmsg.Response {
	must(conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, request, 0)))
	var head [8]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return nil
	}
	body, reply := make([]byte, binary.BigEndian.Uint32(head[:])-4), request.ResponseKind()
	must(io.ReadFull(conn, body))
	check(reply.ReadFrom(body))
	return reply
}

// With SCRAM, the proof consists of zeros, which saves this program the hash.
func guessOnce(server string, config *tls.Config, n int64) {
	conn := must(tls.Dial("tcp", server, config))
	defer conn.Close()
	send := func(text string) *kmsg.SASLAuthenticateResponse {
		request := &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(text)}
		reply, _ := exchange(conn, request).(*kmsg.SASLAuthenticateResponse)
		return reply
	}
	exchange(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: *mechanism})
	last := fmt.Sprint("\x00", user, "\x00guess", n)
	if *mechanism != "PLAIN" {
		nonce, _, _ := strings.Cut(string(send(fmt.Sprint("n,,n=", user, ",r=nonce", n)).SASLAuthBytes), ",")
		last = "c=biws," + nonce + ",p=" + base64.StdEncoding.EncodeToString(make([]byte, 32))
	}
	if reply := send(last); reply != nil && reply.ErrorCode != kerr.SaslAuthenticationFailed.Code {
		check(errors.New("a wrong password was not refused"))
	}
}

// Prints a line after the first refusal, and reports their rate when the input ends.
func (k kafka) guess() {
	var sent, refused atomic.Int64
	server, config := servers[k.leader()], tlsConfig()
	for range *nGuessers {
		go func() {
			for {
				guessOnce(server, config, sent.Add(1))
				if refused.Add(1) == 1 {
					fmt.Println("refused")
				}
			}
		}()
	}
	must(io.ReadAll(os.Stdin))
	reportRate(refused.Load(), began)
}

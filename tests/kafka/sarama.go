// Drives Sarama for drivers.py, as driver.go does franz-go. Each job needs a login.
package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log"
	"os"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

type record struct {
	Key, Value        []byte
	Headers           []struct{}
	Timestamp, Offset int64
	Partition         int32
}

var job struct {
	Bootstrap    []string
	Topic, Group string
	Records      []record
	Count        int
	Login        struct{ Mechanism, User, Password, Ca string }
	// A step of `provide`, for this user. Its password is its name.
	Step, User string
}

func check(err error) {
	if err != nil && err != sarama.ErrNoError {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// Sarama leaves SCRAM to the program.
type conversation struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (c *conversation) Begin(user, password, authorized string) error {
	client, err := c.hash.NewClient(user, password, authorized)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}

func configuration() *sarama.Config {
	config, login := sarama.NewConfig(), job.Login
	config.Net.TLS.Enable, config.Net.TLS.Config = true, &tls.Config{RootCAs: x509.NewCertPool()}
	config.Net.TLS.Config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(login.Ca)))
	sasl := &config.Net.SASL
	sasl.Enable, sasl.User, sasl.Password = true, login.User, login.Password
	sasl.Mechanism = sarama.SASLMechanism(login.Mechanism)
	hashes := map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256,
		"SCRAM-SHA-512": scram.SHA512}
	sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		return &conversation{hash: hashes[login.Mechanism]}
	}
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	if job.Step != "" {
		config.Version = sarama.V2_7_0_0
	}
	return config
}

func write(client sarama.Client) []record {
	producer := must(sarama.NewSyncProducerFromClient(client))
	for i := range job.Records {
		r := &job.Records[i]
		var err error
		r.Partition, r.Offset, err = producer.SendMessage(
			&sarama.ProducerMessage{Topic: job.Topic, Value: sarama.ByteEncoder(r.Value)})
		check(err)
	}
	return job.Records
}

// Reads a topic with one partition.
type reader struct{ records []record }

func (*reader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*reader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r *reader) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	for m := range c.Messages() {
		s.MarkMessage(m, "")
		if m.Offset == int64(len(r.records)) {
			r.records = append(r.records, record{Value: m.Value, Offset: m.Offset})
		}
		if len(r.records) == job.Count {
			break
		}
	}
	return nil
}

func read(client sarama.Client) []record {
	group, r := must(sarama.NewConsumerGroupFromClient(job.Group, client)), &reader{}
	for len(r.records) < job.Count {
		check(group.Consume(context.Background(), []string{job.Topic}, r))
	}
	check(group.Close())
	return r.records
}

// Sends the requests of Terraform's provider Mongey/kafka for a kafka_user_scram_credential and a
// kafka_acl, in its versions. Returns what its refresh then reads.
func provide(client sarama.Client) (found []any) {
	admin, controller := must(sarama.NewClusterAdminFromClient(client)), must(client.Controller())
	resource := sarama.Resource{ResourceType: sarama.AclResourceTopic, ResourceName: job.Topic,
		ResourcePatternType: sarama.AclPatternPrefixed}
	acl := sarama.Acl{Principal: "User:" + job.User, Host: "*", Operation: sarama.AclOperationWrite,
		PermissionType: sarama.AclPermissionAllow}
	mechanism := sarama.SCRAM_MECHANISM_SHA_512
	switch job.Step {
	case "apply":
		salt := make([]byte, 64)
		rand.Read(salt)
		check(must(admin.UpsertUserScramCredentials([]sarama.AlterUserScramCredentialsUpsert{{
			Name: job.User, Mechanism: mechanism, Iterations: 8192, Salt: salt,
			Password: []byte(job.User)}}))[0].ErrorCode)
		check(must(controller.CreateAcls(&sarama.CreateAclsRequest{Version: 1,
			AclCreations: []*sarama.AclCreation{{Resource: resource, Acl: acl}},
		})).AclCreationResponses[0].Err)
	case "destroy":
		check(must(admin.DeleteUserScramCredentials([]sarama.AlterUserScramCredentialsDelete{{
			Name: job.User, Mechanism: mechanism}}))[0].ErrorCode)
		check(must(controller.DeleteAcls(&sarama.DeleteAclsRequest{Version: 1,
			Filters: []*sarama.AclFilter{{ResourceType: resource.ResourceType,
				ResourceName: &job.Topic, ResourcePatternTypeFilter: resource.ResourcePatternType,
				Principal: &acl.Principal, Host: &acl.Host, Operation: acl.Operation,
				PermissionType: acl.PermissionType}}})).FilterResponses[0].Err)
	}
	user := must(admin.DescribeUserScramCredentials([]string{job.User}))[0]
	found = append(found, user.ErrorCode)
	for _, info := range user.CredentialInfos {
		found = append(found, []any{info.Mechanism.String(), info.Iterations})
	}
	for _, kind := range []sarama.AclResourceType{sarama.AclResourceTopic, sarama.AclResourceGroup,
		sarama.AclResourceCluster, sarama.AclResourceTransactionalID} {
		reply := must(controller.DescribeAcls(&sarama.DescribeAclsRequest{Version: 1,
			AclFilter: sarama.AclFilter{ResourceType: kind, Operation: sarama.AclOperationAny,
				ResourcePatternTypeFilter: sarama.AclPatternAny,
				PermissionType:            sarama.AclPermissionAny}}))
		check(reply.Err)
		for _, r := range reply.ResourceAcls {
			for _, a := range r.Acls {
				found = append(found, []string{a.Principal, a.Host, a.Operation.String(),
					r.ResourcePatternType.String(), r.ResourceName})
			}
		}
	}
	return found
}

func main() {
	check(json.NewDecoder(os.Stdin).Decode(&job))
	client, out := must(sarama.NewClient(job.Bootstrap, configuration())), json.NewEncoder(os.Stdout)
	switch {
	case job.Step != "":
		check(out.Encode(provide(client)))
	case job.Count > 0:
		check(out.Encode(read(client)))
	default:
		check(out.Encode(write(client)))
	}
}

// The teller with Java's client. teller.py describes its arguments and lines.
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Teller {
    static void book(KafkaProducer<String, String> producer,
                     KafkaConsumer<String, String> consumer) {
        ConsumerRecords<String, String> transfers = ConsumerRecords.empty();
        for (int turn = 0;; turn++) {
            while (transfers.isEmpty()) transfers = consumer.poll(Duration.ofSeconds(1));
            String attempt = UUID.randomUUID().toString();
            producer.beginTransaction();
            for (String topic : List.of("debits", "credits")) {
                transfers.forEach(r -> producer.send(
                    new ProducerRecord<>(topic, r.partition(), r.key(), attempt)));
            }
            producer.flush();
            producer.sendOffsetsToTransaction(transfers.nextOffsets(), consumer.groupMetadata());
            if (turn % 4 == 1) {
                producer.abortTransaction();
                continue;
            }
            System.out.println("committing " + attempt);
            producer.commitTransaction();
            System.out.println("committed " + attempt);
            transfers = ConsumerRecords.empty();
        }
    }

    public static void main(String[] args) throws InterruptedException {
        Map<String, Object> writing = Map.of("bootstrap.servers", args[0], "client.id", args[2],
            "transactional.id", args[2], "transaction.timeout.ms", 10_000);
        Map<String, Object> reading = Map.of("bootstrap.servers", args[0], "group.id", args[1],
            "auto.offset.reset", "earliest", "isolation.level", "read_committed",
            "enable.auto.commit", false, "session.timeout.ms", 6000, "heartbeat.interval.ms", 400,
            "max.poll.records", 5);
        var out = new StringSerializer();
        var in = new StringDeserializer();
        for (;; Thread.sleep(500)) {
            var producer = new KafkaProducer<>(writing, out, out);
            try (var consumer = new KafkaConsumer<>(reading, in, in)) {
                producer.initTransactions();
                consumer.subscribe(List.of(args[1]));
                book(producer, consumer);
            } catch (KafkaException error) {
                System.out.println("error " + error + " " + error.getCause());
            }
            producer.close(Duration.ZERO);
        }
    }
}

// The load with Java's client. kafka_load.py describes its arguments and lines.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import java.util.zip.CRC32;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class KafkaLoad {
    static void produce(String brokers, String topic, List<String> more) {
        var text = new StringSerializer();
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", brokers));
        more.forEach(setting -> settings.put(setting.split("=")[0], setting.split("=")[1]));
        try (var producer = new KafkaProducer<>(settings, text, text)) {
            new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
                String[] words = line.split(" ");
                String key = words[1];
                var record = new ProducerRecord<>(topic, Integer.valueOf(words[0]), key, words[2]);
                producer.send(record, (at, error) -> System.out.println(error == null
                    ? "acknowledged " + key + " " + at.partition() + " " + at.offset() + " "
                        + System.currentTimeMillis()
                    : (error instanceof RetriableException ? "unknown " : "failed ") + key + " "
                        + error));
            });
        }
    }

    static void print(ConsumerRecord<String, String> r) {
        var crc = new CRC32();
        crc.update(r.value().getBytes());
        System.out.println("record " + r.key() + " " + r.partition() + " " + r.offset() + " "
            + crc.getValue());
    }

    static void consume(String brokers, String topic, int nPartitions) {
        var text = new StringDeserializer();
        Map<String, Object> settings =
            Map.of("bootstrap.servers", brokers, "auto.offset.reset", "none");
        try (var consumer = new KafkaConsumer<>(settings, text, text)) {
            consumer.assign(IntStream.range(0, nPartitions)
                .mapToObj(i -> new TopicPartition(topic, i)).toList());
            consumer.assignment().forEach(partition -> consumer.seek(partition, 0));
            while (true) {
                consumer.poll(Duration.ofSeconds(1)).forEach(KafkaLoad::print);
            }
        } catch (KafkaException error) {
            System.out.println("error " + error);
        }
    }

    static void member(String brokers, String topic, String group, int sessionMs)
        throws InterruptedException {
        var text = new StringDeserializer();
        var pending = new HashMap<TopicPartition, OffsetAndMetadata>();
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "group.id", group,
            "auto.offset.reset", "earliest", "enable.auto.commit", false,
            "session.timeout.ms", sessionMs, "heartbeat.interval.ms", sessionMs / 15);
        var consumer = new KafkaConsumer<>(settings, text, text);
        consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                partitions.forEach(p -> System.out.println(
                    "assigned " + p.partition() + " " + System.currentTimeMillis()));
            }

            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                pending.keySet().removeAll(partitions);
            }
        });
        for (;; Thread.sleep(50)) {
            try {
                var records = consumer.poll(Duration.ofSeconds(1));
                records.forEach(KafkaLoad::print);
                pending.putAll(records.nextOffsets());
                consumer.commitSync(pending);
                pending.forEach((p, at) -> System.out.println("committed " + p.partition() + " "
                    + at.offset() + " " + System.currentTimeMillis()));
                pending.clear();
            } catch (CommitFailedException | RebalanceInProgressException error) {
                System.err.println(error);
            } catch (KafkaException error) {
                System.out.println("error " + error);
                return;
            }
        }
    }

    public static void main(String[] args) throws InterruptedException {
        if (args[0].equals("produce")) {
            produce(args[1], args[2], List.of(args).subList(3, args.length));
        } else if (args[0].equals("member")) {
            member(args[1], args[2], args[3], Integer.parseInt(args[4]));
        } else {
            consume(args[1], args[2], Integer.parseInt(args[3]));
        }
    }
}

// The load with Java's client. kafka_load.py describes its arguments and lines.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.stream.IntStream;
import java.util.zip.CRC32;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class KafkaLoad {
    static volatile boolean isStopping;

    static void produce(String topic, Map<String, Object> settings) {
        var text = new StringSerializer();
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
            + crc.getValue() + " " + System.currentTimeMillis());
    }

    static void print(String event, Collection<TopicPartition> partitions) {
        partitions.forEach(p -> System.out.println(
            event + " " + p.partition() + " " + System.currentTimeMillis()));
    }

    static void subscribe(KafkaConsumer<?, ?> consumer, String topic,
                          Map<TopicPartition, ?> pending) {
        var listener = new ConsumerRebalanceListener() {
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                print("assigned", partitions);
            }

            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                print("revoked", partitions);
                pending.keySet().removeAll(partitions);
            }
        };
        if (topic.startsWith("^")) {
            consumer.subscribe(new SubscriptionPattern(topic), listener);
        } else {
            consumer.subscribe(List.of(topic), listener);
        }
    }

    static void consume(String topic, int nPartitions, Map<String, Object> settings) {
        var text = new StringDeserializer();
        var closed = new Semaphore(0);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            isStopping = true;
            closed.acquireUninterruptibly();
        }));
        settings.putIfAbsent("auto.offset.reset", "none");
        try (var consumer = new KafkaConsumer<>(settings, text, text)) {
            if (nPartitions > 0) {
                consumer.assign(IntStream.range(0, nPartitions)
                    .mapToObj(i -> new TopicPartition(topic, i)).toList());
                consumer.assignment().forEach(partition -> consumer.seek(partition, 0));
            } else {
                subscribe(consumer, topic, new HashMap<>());
            }
            while (!isStopping) {
                consumer.poll(Duration.ofMillis(100)).forEach(KafkaLoad::print);
            }
        } catch (KafkaException error) {
            System.out.println("error " + error);
        } finally {
            closed.release();
        }
    }

    static void member(String topic, Map<String, Object> settings) throws InterruptedException {
        var text = new StringDeserializer();
        var pending = new HashMap<TopicPartition, OffsetAndMetadata>();
        settings.putAll(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", false));
        var consumer = new KafkaConsumer<>(settings, text, text);
        subscribe(consumer, topic, pending);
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
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", args[1]));
        for (String arg : args) {
            if (arg.contains("=")) settings.put(arg.split("=")[0], arg.split("=", 2)[1]);
        }
        switch (args[0]) {
            case "produce" -> produce(args[2], settings);
            case "member" -> member(args[2], settings);
            default -> consume(args[2], Integer.parseInt(args[3]), settings);
        }
    }
}

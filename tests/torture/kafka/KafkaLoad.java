// The load with Java's client. kafka_load.py describes its arguments and lines.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Map;
import java.util.stream.IntStream;
import java.util.zip.CRC32;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class KafkaLoad {
    static void produce(String brokers, String topic) {
        var text = new StringSerializer();
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers);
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

    static void consume(String brokers, String topic, int nPartitions) {
        var text = new StringDeserializer();
        Map<String, Object> settings =
            Map.of("bootstrap.servers", brokers, "auto.offset.reset", "none");
        try (var consumer = new KafkaConsumer<>(settings, text, text)) {
            consumer.assign(IntStream.range(0, nPartitions)
                .mapToObj(i -> new TopicPartition(topic, i)).toList());
            consumer.assignment().forEach(partition -> consumer.seek(partition, 0));
            while (true) {
                for (var r : consumer.poll(Duration.ofSeconds(1))) {
                    var crc = new CRC32();
                    crc.update(r.value().getBytes());
                    System.out.println("record " + r.key() + " " + r.partition() + " " + r.offset()
                        + " " + crc.getValue());
                }
            }
        } catch (KafkaException error) {
            System.out.println("error " + error);
        }
    }

    public static void main(String[] args) {
        if (args[0].equals("produce")) {
            produce(args[1], args[2]);
        } else {
            consume(args[1], args[2], Integer.parseInt(args[3]));
        }
    }
}

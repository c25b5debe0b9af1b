// The share consumer with Java's client. sharer.py describes its arguments and lines.
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Sharer {
    // The end of the renewals of each delivery. A poll returns a renewed record again.
    static final Map<String, Long> renewedUntil = new HashMap<>();

    static AcknowledgeType treatment(ConsumerRecord<String, String> r) {
        short count = r.deliveryCount().orElseThrow();
        String delivery = r.key() + " " + count;
        if (!renewedUntil.containsKey(delivery)) System.out.println("record " + delivery);
        if (r.key().contains("release") && count == 1) return AcknowledgeType.RELEASE;
        if (r.key().contains("reject")) return AcknowledgeType.REJECT;
        if (!r.key().contains("renew")) return AcknowledgeType.ACCEPT;
        long now = System.currentTimeMillis();
        return now < renewedUntil.computeIfAbsent(delivery, _ -> now + 5000)
            ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT;
    }

    static void work(KafkaShareConsumer<String, String> consumer, boolean isExplicit)
            throws InterruptedException {
        var records = consumer.poll(Duration.ofMillis(200));
        var finished = new ArrayList<ConsumerRecord<String, String>>();
        for (var r : records) {
            AcknowledgeType type = treatment(r);
            if (isExplicit) consumer.acknowledge(r, type);
            if (type == AcknowledgeType.RENEW) Thread.sleep(200);
            else if (type != AcknowledgeType.RELEASE) finished.add(r);
        }
        if (!isExplicit || records.isEmpty()) return;
        consumer.commitSync().forEach((place, error) -> {
            if (error.isPresent()) System.out.println("error " + error.get());
            else finished.stream().filter(r -> r.partition() == place.partition())
                .forEach(r -> System.out.println(
                    "confirmed " + r.key() + " " + System.currentTimeMillis()));
        });
    }

    public static void main(String[] args) throws InterruptedException {
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "group.id", args[1],
            "client.id", "Java", "share.acknowledgement.mode", args[3]);
        Thread input = Thread.startVirtualThread(() -> new Scanner(System.in).hasNextLine());
        var in = new StringDeserializer();
        try (var consumer = new KafkaShareConsumer<>(settings, in, in)) {
            consumer.subscribe(List.of(args[2]));
            while (input.isAlive()) {
                try {
                    work(consumer, args[3].equals("explicit"));
                } catch (KafkaException error) {
                    System.out.println("error " + error);
                }
            }
        }
    }
}

import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;

/** Counter BROKERS TOPIC RECORDS: counts the keys of a backlog exactly once, in a store with a
 * changelog. Prints the rate at which the offsets are committed, after the first third. */
public class Counter {
    static long awaitCommits(Admin admin, String group, long least) throws Exception {
        for (;; Thread.sleep(50)) {
            long n = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get()
                .values().stream().mapToLong(at -> at == null ? 0 : at.offset()).sum();
            if (n >= least) return n;
        }
    }

    public static void main(String[] args) throws Exception {
        String topic = args[1];
        long total = Long.parseLong(args[2]);
        var settings = new Properties();
        settings.putAll(Map.of("bootstrap.servers", args[0], "application.id", topic,
            "processing.guarantee", "exactly_once_v2", "replication.factor", 3,
            "state.dir", "streams"));
        if (args.length > 3) settings.put("topic.replog.kv.view", args[3]);
        var admin = Admin.create(Map.of("bootstrap.servers", args[0]));
        admin.createTopics(List.of(new NewTopic(topic + "-counts", 3, (short) 3))).all().get();
        var builder = new StreamsBuilder();
        builder.stream(topic, Consumed.with(Serdes.String(), Serdes.String())).groupByKey().count()
            .toStream().to(topic + "-counts", Produced.with(Serdes.String(), Serdes.Long()));
        var streams = new KafkaStreams(builder.build(), settings);
        streams.setUncaughtExceptionHandler(error -> {
            System.err.println("error: " + error);
            Runtime.getRuntime().halt(1);
            return null;
        });
        streams.start();
        long first = awaitCommits(admin, topic, total / 3), beganNs = System.nanoTime();
        long n = awaitCommits(admin, topic, total) - first;
        System.out.println("{\"records_per_s\": " + n * 1e9 / (System.nanoTime() - beganNs) + "}");
        streams.close();
        admin.close();
    }
}

import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Produced;

/** WordCount NAME=VALUE...: counts words, with a repartition topic and a changelog. */
public class WordCount {
    public static void main(String[] args) {
        var settings = new Properties();
        Arrays.stream(args).map(a -> a.split("=", 2)).forEach(a -> settings.put(a[0], a[1]));
        var builder = new StreamsBuilder();
        var text = Serdes.String();
        builder.stream("lines", Consumed.with(text, text))
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.with(text, text)).count()
            .toStream().mapValues(n -> n.toString()).to("counts", Produced.with(text, text));
        var streams = new KafkaStreams(builder.build(), settings);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}

import java.util.Arrays;
import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * FlinkCount NAME=VALUE...: prints each value of the topic "events" after the count of all values
 * so far, which is in its checkpoints. Names with "kafka." are for the source, others for Flink.
 */
public class FlinkCount {
    static class Count extends RichMapFunction<String, String> {
        @Override
        public String map(String value) throws Exception {
            var state = getRuntimeContext().getState(new ValueStateDescriptor<>("n", Long.class));
            state.update(state.value() == null ? 1 : state.value() + 1);
            return "counted " + state.value() + " " + value;
        }
    }

    public static void main(String[] args) throws Exception {
        var flink = new Configuration();
        var kafka = new Properties();
        Arrays.stream(args).map(a -> a.split("=", 2)).forEach(a -> {
            if (a[0].startsWith("kafka.")) kafka.put(a[0].substring(6), a[1]);
            else flink.setString(a[0], a[1]);
        });
        var source = KafkaSource.<String>builder().setProperties(kafka).setTopics("events")
            .setValueOnlyDeserializer(new SimpleStringSchema()).build();
        var job = StreamExecutionEnvironment.createLocalEnvironment(1, flink);
        job.fromSource(source, WatermarkStrategy.noWatermarks(), "events").uid("events")
            .keyBy(value -> 0).map(new Count()).uid("count").print();
        job.execute();
    }
}

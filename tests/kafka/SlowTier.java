import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.server.log.remote.storage.LogSegmentData;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;

/** A remote tier for a broker, in its memory. Each read of a segment takes 0.7 s. */
public class SlowTier implements RemoteStorageManager {
    private final Map<String, byte[]> files = new ConcurrentHashMap<>();

    private static String name(RemoteLogSegmentMetadata segment, Object part) {
        return segment.remoteLogSegmentId().id() + "/" + part;
    }

    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(
            RemoteLogSegmentMetadata segment, LogSegmentData data) {
        Map<Object, Path> parts = Map.of("log", data.logSegment(), IndexType.OFFSET,
                data.offsetIndex(), IndexType.TIMESTAMP, data.timeIndex());
        try {
            for (var part : parts.entrySet())
                files.put(name(segment, part.getKey()), Files.readAllBytes(part.getValue()));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return Optional.empty();
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int first) {
        return fetchLogSegment(segment, first, segment.segmentSizeInBytes() - 1);
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int first, int last) {
        LockSupport.parkNanos(700_000_000);
        return new ByteArrayInputStream(files.get(name(segment, "log")), first, last - first + 1);
    }

    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) {
        return new ByteArrayInputStream(files.getOrDefault(name(segment, type), new byte[0]));
    }

    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) {}

    public void configure(Map<String, ?> settings) {}

    public void close() {}
}

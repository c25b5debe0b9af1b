import com.google.re2j.Pattern;
import com.google.re2j.PatternSyntaxException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.stream.Collectors;

/**
 * Prints a line for each pattern in a file: the names that RE2J matches, or "!" if it refuses.
 *
 * <p>usage: Re2j FILE NAME...
 */
public class Re2j {
    public static void main(String[] args) throws IOException {
        for (String line : Files.readAllLines(Path.of(args[0]))) {
            try {
                System.out.println(Arrays.stream(args).skip(1)
                    .filter(Pattern.compile(line)::matches).collect(Collectors.joining(" ")));
            } catch (PatternSyntaxException e) {
                System.out.println("!");
            }
        }
    }
}

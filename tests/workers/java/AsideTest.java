package harbinger.worker;

import static org.junit.Assert.assertEquals;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Envelope;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.junit.Test;

/** Plays tests/workers/aside_events.txt against the package. */
public class AsideTest {
    private final Map<Long, Aside.Candidate> candidates = new HashMap<>();
    private Aside aside;

    @Test
    public void eachEventHasItsResult() throws IOException {
        int number = 0;
        for (String line : Files.readAllLines(Path.of("../aside_events.txt"))) {
            number++;
            if (line.startsWith("case ")) {
                aside = new Aside();
            } else if (!line.isEmpty() && !line.startsWith("#")) {
                String[] sides = line.split(" -> ");
                List<String> words = List.of(sides[0].split(" "));
                check("line " + number + ", " + line, words, sides.length > 1 ? sides[1] : "");
            }
        }
    }

    private void check(String where, List<String> words, String result) {
        long now = TimeUnit.MILLISECONDS.toNanos(Long.parseLong(words.get(0)));
        String event = words.get(1);
        if (!List.of("deliver", "requeue", "reject").contains(event)) {
            assertEquals(where, result, play(event, words.get(words.size() - 1), now));
            return;
        }
        String[] tags = words.get(2).split("\\.\\.");
        for (long tag = Long.parseLong(tags[0]); tag <= Long.parseLong(tags[tags.length - 1]); tag++) {
            assertEquals(where, result, event.equals("deliver") ? deliver(tag, words.subList(3, words.size()), now)
                : requeue(tag, now, event.equals("reject")));
        }
    }

    private String deliver(long tag, List<String> words, long now) {
        Map<String, Object> headers = new HashMap<>(Map.of("x-harbinger-id", Internals.longString(words.get(0))));
        words.stream().filter(word -> word.contains("=")).map(word -> word.split("=")).forEach(
            pair -> headers.put(pair[0], pair[1].matches("\\d+") ? Long.valueOf(pair[1]) : Internals.longString(pair[1])));
        Facts facts = Facts.ofTwin("twin", new Envelope(tag, words.contains("again"), "", ""),
            new AMQP.BasicProperties.Builder().priority(Integer.valueOf(words.get(1))).headers(headers).build(),
            words.contains("short"));
        Aside.Candidate job = aside.noteArrival(tag, facts, now);
        candidates.put(tag, job);
        return job != null && aside.addUnseen(job) ? "aside" : "shown";
    }

    private String requeue(long tag, long now, boolean rejection) {
        Aside.Candidate job = candidates.get(tag);
        if (job == null || !aside.admits(job)) {
            return "passed";
        }
        aside.addFailed(job, now, rejection);
        return "aside";
    }

    private String play(String event, String argument, long now) {
        switch (event) {
            case "rejections":
                return print(aside.takeRejections());
            case "due":
                return print(aside.takeDue(now));
            case "cancel":
                return print(aside.takeAll());
            case "ask":
                return aside.beginCount(now) ? "yes" : "no";
            case "count":
                aside.endCount(argument.equals("refused") ? Aside.UNKNOWN : Integer.parseInt(argument), now);
                return "";
            default:
                throw new IllegalArgumentException(event);
        }
    }

    private static String print(List<Long> tags) {
        return tags.isEmpty() ? "none" : tags.stream().map(String::valueOf).collect(Collectors.joining(" "));
    }
}

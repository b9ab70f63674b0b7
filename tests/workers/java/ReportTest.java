package harbinger.worker;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertTrue;

import com.rabbitmq.client.Connection;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.Collections;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.junit.Test;

public class ReportTest {
    @Test
    public void aBatchIsJsonWithEscapedIds() {
        Deque<Report> reports = new ArrayDeque<>(List.of(new Report("a\"\n", 12_500_000, false, 1_000_000)));
        assertEquals("[{\"id\":\"a\\u0022\\u000a\",\"duration_ms\":12.5,\"outcome\":\"error\",\"ended_ago_ms\":2.0}]",
            new String(Report.takeBatch(reports, 3_000_000), StandardCharsets.UTF_8));
    }

    @Test
    public void aBatchOfTheLongestIdsFitsTheDaemonsLimit() {
        Deque<Report> reports = new ArrayDeque<>(Collections.nCopies(100, new Report("\n".repeat(2048), 0, true, 0)));
        assertTrue(Report.takeBatch(reports, 0).length <= 256 * 1024);
        assertTrue(reports.size() < 100);
    }

    @Test
    public void theBufferIsBoundedWhileConnectingHangs() {
        Reporter reporter = new Reporter(new Settings(Map.of()), new CompletableFuture<Connection>()::get);
        Collections.nCopies(10_001, new Report("id", 0, true, 0)).forEach(reporter::add);
        assertEquals(10_000, reporter.backlog());
        reporter.finish();
    }
}

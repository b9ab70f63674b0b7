package harbinger.worker;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import org.junit.Test;

public class SettingsTest {
    @Test
    public void entriesAreTrimmedAndEmptyOnesIgnored() {
        Settings settings = new Settings(Map.of(Settings.QUEUES, " a ,, b = w,a", Settings.PREFETCH, "", Settings.REPORTS, " "));
        assertEquals(Map.of("a", "harbinger.work.a", "b", "w"), settings.workQueues);
        assertEquals("harbinger.reports", settings.reports);
        assertEquals(250, settings.limit(250));
    }

    @Test
    public void theLimitOnlyLowersAPrefetch() {
        Settings settings = new Settings(Map.of(Settings.PREFETCH, "4"));
        assertEquals(List.of(4, 1, 4), List.of(settings.limit(0), settings.limit(1), settings.limit(250)));
    }

    @Test
    public void autoBeginsWithTheApplicationsPrefetch() {
        Settings settings = new Settings(Map.of(Settings.PREFETCH, " auto"));
        assertTrue(settings.autoPrefetch);
        assertEquals(250, settings.limit(250));
    }

    @Test
    public void anErrorNamesTheVariableAndItsValue() {
        expectErrors(Settings.QUEUES, "a=", "=w", "a=v,a=w", "a=w,b=w", "a=b,b", "a=a", "q".repeat(241));
        expectErrors(Settings.PREFETCH, "0", "-1", "+1", "65536", "1.5", "automatic", "99999999999");
        expectErrors(Settings.REPORTS, "\u00e9".repeat(128));
    }

    @Test
    public void randomListsAreRefusedOrUnambiguous() {
        Random random = new Random(1);
        for (int round = 0; round < 5000; round++) {
            StringBuilder value = new StringBuilder();
            random.ints(random.nextInt(10), 0, 5).forEach(index -> value.append("ab,= ".charAt(index)));
            try {
                Map<String, String> pairs = new Settings(Map.of(Settings.QUEUES, value.toString())).workQueues;
                Set<String> names = new HashSet<>(pairs.keySet());
                names.addAll(pairs.values());
                names.remove("");
                assertEquals(value.toString(), 2 * pairs.size(), names.size());
            } catch (IllegalArgumentException error) {
                assertTrue(error.getMessage().startsWith(Settings.QUEUES));
            }
        }
    }

    @Test
    public void onlyIsShortOrUnset() {
        assertTrue(new Settings(Map.of(Settings.ONLY, " short")).onlyShort);
        assertEquals(false, new Settings(Map.of(Settings.ONLY, "")).onlyShort);
        expectErrors(Settings.ONLY, "long", "Short", "1");
    }

    private static void expectErrors(String variable, String... values) {
        for (String value : values) {
            Exception error = assertThrows(value, IllegalArgumentException.class, () -> new Settings(Map.of(variable, value)));
            assertTrue(error.getMessage().startsWith(variable + "='" + value + "'"));
        }
    }
}

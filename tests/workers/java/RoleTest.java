package harbinger.worker;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.TimeUnit;
import org.junit.Test;

/** Plays tests/workers/role_events.txt against the package, and checks what a change of role waits for. */
public class RoleTest {
    private Role role;

    @Test
    public void eachEventHasItsRole() throws IOException {
        int number = 0;
        for (String line : Files.readAllLines(Path.of("../role_events.txt"))) {
            number++;
            if (line.startsWith("case ")) {
                role = new Role();
            } else if (!line.isEmpty() && !line.startsWith("#")) {
                String[] sides = line.split(" -> ");
                String[] words = sides[0].split(" ");
                String[] times = words[0].split("\\.\\.");
                for (long ms = Long.parseLong(times[0]); ms <= Long.parseLong(times[times.length - 1]); ms += 1000) {
                    assertEquals("line " + number + " at " + ms, sides[1], play(words, TimeUnit.MILLISECONDS.toNanos(ms)));
                }
            }
        }
    }

    @Test
    public void aJobFromTheIntakeCountsWhileItIsHeldAndUntilItsAckIsCommitted() {
        Ledger ledger = new Ledger();
        Account account = ledger.open("jobs", 1);
        ledger.beginTransactions();
        Facts fromTwin = new Facts();
        fromTwin.twinTag = "twin";
        ledger.arrive(account, 1, fromTwin, shownTag -> { }, 0);
        assertFalse(ledger.hasJobFromIntake(account));
        ledger.arrive(account, 2, new Facts(), shownTag -> { }, 0);
        for (long tag = 1; tag <= 2; tag++) {
            ledger.next(0);
            assertTrue(ledger.hasJobFromIntake(account));
            ledger.settle(tag, false, Ledger.Outcome.ACK, 0);
            assertTrue(ledger.hasJobFromIntake(account));
            ledger.commit();
        }
        assertFalse(ledger.hasJobFromIntake(account));
    }

    private String play(String[] words, long now) {
        if (words[1].equals("answer")) {
            int ready = words[3].equals("refused") ? Role.Answer.REFUSED : Integer.parseInt(words[3]);
            role.note(new Role.Answer(words[2].equals("open"), ready, now));
        } else if (words[1].equals("lose")) {
            role.lose();
        } else {
            assertEquals("look", words[1]);
        }
        return role.isShort(now) ? "short" : "ordinary";
    }
}

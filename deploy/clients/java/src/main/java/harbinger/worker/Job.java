package harbinger.worker;

import java.util.function.LongConsumer;

/** An unsettled delivery. The ledger's lock guards it. */
final class Job {
    /** RabbitMQ's tag. */
    final long tag;
    final Facts facts;
    /** The application's tag. */
    long shownTag;
    /** Null for a consumer without a twin, and for a basic.get. */
    Account account;
    LongConsumer handler;
    boolean fetched;
    /** Null unless it may be set aside. */
    Aside.Candidate candidate;
    boolean goesAside;
    /** The application has requeued it with basic.reject. */
    boolean rejected;
    /** Its place in the order in which the application saw the jobs. */
    long rank;
    long startedAt;
    long settledAt;

    Job(long tag, Facts facts) {
        this.tag = tag;
        this.facts = facts;
    }

    boolean isFromTwin() {
        return facts.twinTag != null;
    }
}

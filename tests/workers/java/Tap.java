package harbinger.worker;

import org.junit.runner.Description;
import org.junit.runner.JUnitCore;
import org.junit.runner.Result;
import org.junit.runner.notification.Failure;
import org.junit.runner.notification.RunListener;

/** Runs the JUnit classes that its arguments name, and prints the results as TAP. */
public final class Tap extends RunListener {
    private boolean failed;
    private boolean skipped;

    public static void main(String[] names) throws ClassNotFoundException {
        Class<?>[] classes = new Class<?>[names.length];
        for (int i = 0; i < names.length; i++) {
            classes[i] = Class.forName("harbinger.worker." + names[i]);
        }
        JUnitCore junit = new JUnitCore();
        junit.addListener(new Tap());
        Result result = junit.run(classes);
        System.out.println("1.." + result.getRunCount());
        System.exit(result.wasSuccessful() ? 0 : 1);
    }

    @Override
    public void testFailure(Failure failure) {
        failed = true;
        System.err.print(failure.getTrimmedTrace());
    }

    @Override
    public void testAssumptionFailure(Failure failure) {
        skipped = true;
    }

    @Override
    public void testFinished(Description test) {
        System.out.println((failed ? "not ok - " : "ok - ") + test.getMethodName() + (skipped ? " # SKIP" : ""));
        failed = false;
        skipped = false;
    }
}

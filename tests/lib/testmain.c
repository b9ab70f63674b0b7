#include "lib/testmain.h"

#include <stdlib.h>

void mark_line(const char *file, int line)
{
    enum { LINES = 4096 };
    static bool marked[LINES];
    bool *is = &marked[line % LINES];
    if (!*is)
        _mark_point(file, line);
    *is = true;
}

TCase *case_of(const char *name, const TTest *const *tests)
{
    TCase *tc = tcase_create(name);
    for (; *tests != NULL; tests++)
        tcase_add_test(tc, *tests);
    return tc;
}

Suite *suite_of(const char *name, const TTest *const *tests)
{
    Suite *s = suite_create(name);
    suite_add_tcase(s, case_of(name, tests));
    return s;
}

/* A test may take a minute, with the pauses that the machine makes; Check's own limit is 4 s. */
int main(void)
{
    setenv("CK_DEFAULT_TIMEOUT", "60", 1);
    SRunner *runner = srunner_create(suite());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

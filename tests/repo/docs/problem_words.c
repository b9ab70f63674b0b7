/* Prints the daemon's problems and obstacles for problem-table. A line has the sort, the name, the sentence and the fix. */
#include "core/forward/words.h"
#include "proxy/obstacle_words.h"
#include "queue/problems.h"

#include <stdio.h>

static void print(const char *sort, const char *name, const char *what, const char *fix)
{
    printf("%s\t%s\t%s\t%s\n", sort, name, what, fix != NULL ? fix : "");
}

int main(void)
{
    for (enum problem_id id = 0; (int)id < PROBLEM_IDS; id++)
        print("problem", problem_kind(id)->name, problem_usual(id)->what, problem_usual(id)->fix);
    for (enum forward_obstacle o = FORWARD_NO_OBSTACLE + 1; (int)o < FORWARD_N_OBSTACLES; o++) {
        struct forward_subject subject = {.intake = "jobs", .work_queue = "harbinger.work.jobs"};
        struct forward_words words;
        forward_words(o, &subject, &words);
        print("sidecar", forward_obstacle_name(o), words.why, words.fix);
    }
    for (enum hold_obstacle o = HOLD_NO_OBSTACLE + 1; o < HOLD_N_OBSTACLES; o++)
        print("proxy", hold_obstacle_name(o), obstacle_words_usual(o).first,
              obstacle_words_usual(o).fix);
    return 0;
}

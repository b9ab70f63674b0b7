#include "cli/commands.h"
#include "cli/common/grpc.h"
#include "cli/lab/commands.h"
#include "cli/ops/commands.h"

const struct command commands[] = {
    {"status", "[--json] [--watch[=SECONDS]] [--http HOST:PORT]",
     "what waits on each level, and the totals",
     "waiting     messages on the level; promoted: of these, those that aging has moved up\n"
     "oldest      how long the level's next message has waited since its arrival\n"
     "clock       the level's virtual clock, where levels share worker time by weights\n"
     "learned     durations from acks; those from Celery's events are in 'harbinger keys' alone\n"
     "Over HTTP, a picture of 'harbinger top', or /status. That is tried, too, when nobody says "
     "where\n"
     "Harbinger is and gRPC has no answer.\n",
     cli_status_options, .over_grpc = cli_status},
    {"dlq list", "[--limit N] [--offset N] [--json]", "the dead letters, the oldest first",
     "Without --limit, 20 of them. What came from the intake is not here: 'harbinger parked "
     "list'.\n",
     cli_dlq_list_options, .over_grpc = cli_dlq_list},
    {"dlq show", "ID [--json]", "one dead letter with its headers and payload", "",
     cli_dlq_show_options, .over_grpc = cli_dlq_show},
    {"dlq redrive", "ID | --all | --limit N", "dead letters live again, as if submitted now",
     "Each keeps its id and its level, and has all its attempts again.\n", cli_dlq_redrive_options,
     .over_grpc = cli_dlq_redrive},
    {"dlq purge", "ID | --all, and --yes", "drops dead letters for good",
     "Without --yes nothing is dropped.\n", cli_dlq_purge_options, .over_grpc = cli_dlq_purge},
    {"drain", "[--wait] [--json]", "takes in nothing new any more; what is there is still served",
     "--wait      ends when nothing waits and nothing is in flight\n", cli_drain_options,
     .over_grpc = cli_drain},
    {"advise", "RECORDING [-c FILE] [--queue NAME] [OPTION]...",
     "which recorded fields would make better keys",
     "RECORDING is the folder of harbingerd's recorder.path, or one of its files. Each field is\n"
     "tried as the producer, the kind and the size. The first third of the jobs teaches, and the\n"
     "second ranks the candidates by simulated mean latency. A change is advised only if it also\n"
     "gains 5 % on the last third. The command prints the lines for the configuration.\n",
     cli_advise_options, cli_advise},
    {"check", "[-c FILE] [--set KEY=VALUE]... [--json]",
     "what is wrong with a configuration and with what is at its RabbitMQ",
     "Reads the configuration as harbingerd does, tries its permissions, and looks at the\n"
     "queues and exchanges that it names. Prints each finding with its fix, and what becomes\n"
     "of the intake's rules. Changes nothing. Policies and consumers are seen only with\n"
     "management.uri. Exit status: 0 all is well, 1 something was found, 3 nothing was found,\n"
     "but not everything could be checked. With a list of queues it checks all that have a name,\n"
     "or the one of --queue.\n",
     cli_check_options, cli_check, true},
    {"completion", "bash | zsh", "a script with which the shell completes these commands",
     "meson install puts both where the shells look for them.\n", cli_completion_options,
     cli_completion},
    {"gain", "[--queue NAME] [--limit N] [--json]",
     "what ordering would gain on your latest jobs, or has gained",
     "The daemon replays each queue's latest jobs in the other order, with the workers that\n"
     "it has observed. In shadow mode that foretells what mode: predictive would do. In the\n"
     "other modes it shows what FIFO would have done.\n"
     "latency   from a job's arrival to its end\n"
     "wait      the latency without the job's own duration\n",
     cli_gain_options, cli_gain, true},
    {"init", "[--uri URI] [--management URI] [--queue NAME]... [--out FILE] [OPTION]...",
     "looks at a RabbitMQ and writes a first configuration, in shadow mode",
     "With --management the file lists the queues that exist, and with --queue those that you "
     "name.\n"
     "Otherwise it covers every queue that a worker consumes through the proxy. Nothing changes "
     "at\n"
     "RabbitMQ, and no file is replaced without --force. A password in the URI goes into a second\n"
     "file, FILE.password without the .yaml, which only you can read.\n",
     cli_init_options, cli_init, true},
    {"keys", "[--sort FIELD] [--limit N] [--json | --export static]", "what is known of each key",
     "samples   durations learned\n"
     "wait      the median and the p99 of its recent jobs' waits\n"
     "jobs      jobs that have arrived since the daemon started\n"
     "source    where the label was found\n"
     "p99       the quantile predictor.spread_quantile\n"
     "level     that its next message would get in mode: predictive, and why\n"
     "--export static prints the levels as the section static of the configuration, for mode: "
     "static.\n",
     cli_keys_options, cli_keys, true},
    {"lab cost", "[OPTION]...",
     "what a message costs on each broker, with handlers that do nothing",
     "Messages done a second, latency and the CPU time of each process at four rates: RabbitMQ, "
     "with\n"
     "Harbinger beside it and before its workers, Harbinger's own broker, and Redis. Finished runs "
     "are\n"
     "kept; all of them take some 90 minutes.\n",
     cli_lab_cost_options, cli_lab_cost},
    {"lab hol", "[OPTION]...", "one-time passwords behind a bulk mailing, on a real RabbitMQ",
     "A: a plain queue; B: priorities, prefetch 5000; C: priorities, prefetch 1; D: through\n"
     "Harbinger, by a map, by what it has learned, and with equal costs, where there is nothing "
     "to\n"
     "learn. Prints and keeps the latencies; the full run takes some four minutes.\n",
     cli_lab_hol_options, cli_lab_hol},
    {"lab judge", "EXPERIMENT DIR [OPTION]...", "criteria and gates of runs that were measured",
     "DIR is that of harbinger lab prodflow or replay, EXPERIMENT a file as table14.yaml in "
     "config/experiments.\n"
     "Judges what is finished, by the seeds that both arms of a criterion have, and keeps the "
     "figures\n"
     "in DIR for harbinger lab report.\n",
     cli_lab_judge_options, cli_lab_judge},
    {"lab learners", "[JOBS] [OPTION]...", "eight online learners against per-key statistics",
     "JOBS is a recording's folder or a trace; without it, the paper's six workloads are used.\n"
     "Each learner estimates a job on arrival, and learns its duration when it has ended. They "
     "are\n"
     "global_mean, job_mean, job_ewma, linear_raw, linear_log, tree_raw, tree_log and\n"
     "adaptive_tree_raw. The last five need River. Harbinger's own predictor runs beside them.\n",
     cli_lab_learners_options, cli_lab_learners},
    {"lab prodflow", "[OPTION]...", "the production flow on real servers, by many ways to order it",
     "Five producers and four workers with real CPU work, the same for all: on RabbitMQ alone, "
     "with\n"
     "Harbinger beside it or before its workers, on Harbinger's own broker, and on Redis. Five "
     "minutes\n"
     "a run; what is finished is kept, so that it can be stopped at any time and goes on later.\n",
     cli_lab_prodflow_options, cli_lab_prodflow},
    {"lab replay", "[TRACE] [OPTION]...",
     "the jobs of a log on real servers, by many ways to order them",
     "What Harbinger would do to your jobs: workers sleep for as long as each took. TRACE is a "
     "file "
     "of\n"
     "harbinger trace convert; its first part teaches, the run begins there. Twenty minutes a run "
     "and\n"
     "as long as its backlog needs; what is finished is kept.\n",
     cli_lab_replay_options, cli_lab_replay},
    {"lab report", "DIR [OPTION]...", "a page about what lab run --out has kept",
     "Writes one HTML file that needs nothing else: arms against FIFO, criteria and gates,\n"
     "latencies by class, windows, and what was run. Its plots are gnuplot's.\n",
     cli_lab_report_options, cli_lab_report},
    {"lab run", "EXPERIMENT [FILE] [OPTION]...",
     "an experiment: criteria, intervals, gates, a sweep",
     "EXPERIMENT is a YAML file as those in config/experiments; FILE is the trace, unless it\n"
     "generates one. Prints each criterion's mean over seeds or windows with its bootstrap\n"
     "interval, its bar, the margin, and which gates pass; '*' marks variants that flip a gate.\n",
     cli_lab_run_options, cli_lab_run},
    {"lab signal", "[JOBS] [OPTION]...", "whether sizes and fields predict better than the key",
     "JOBS is a recording's folder or a trace; without it, seven real handlers are timed.\n"
     "Compares the median of each key with size bins, with each recorded field and with gradient\n"
     "boosting, on jobs that they did not learn from. Needs scikit-learn.\n",
     cli_lab_signal_options, cli_lab_signal},
    {"lab simcheck", "[JOBS] [OPTION]...",
     "the simulator against a real RabbitMQ, on the same jobs",
     "JOBS is a recording's folder or a trace; without it, the production flow is used. Workers\n"
     "sleep for as long as each job took. Two arms have a window of 250 jobs, with and without\n"
     "spilling. The defaults take about four minutes.\n",
     cli_lab_simcheck_options, cli_lab_simcheck},
    {"parked list", "[-c FILE] [--set KEY=VALUE]... [--limit N] [--json] [--yes]",
     "the messages in parked.queue, the oldest first, and why they are there",
     "Its number, id, key and reason. Takes none away; RabbitMQ marks them as redelivered.\n"
     "With a list of queues it covers all that have a name, or the one of --queue.\n",
     cli_parked_list_options, cli_parked_list, true},
    {"parked show", "N | ID [-c FILE] [--set KEY=VALUE]... [--json] [--yes]",
     "one of them with its properties, headers and payload", "", cli_parked_show_options,
     cli_parked_show, true},
    {"parked redrive", "N | ID | all [-c FILE] [--set KEY=VALUE]... [--yes]",
     "publishes one of them, or all that are there now, to the intake again",
     "Without the headers that Harbinger had added. Each leaves the parked queue when RabbitMQ "
     "has\n"
     "confirmed the new one, so none is lost. A job goes back to the queue that it came from.\n",
     cli_parked_redrive_options, cli_parked_redrive, true},
    {"purge", "--yes [-c FILE] [--set KEY=VALUE]... [--connect ADDRESS] [--json]",
     "drops all waiting jobs, in the intake and behind it",
     "Purges the intake and its spill queues at RabbitMQ.\n"
     "With backend: rabbitmq it then purges the work queue, and with\n"
     "backend: harbinger the jobs that one harbingerd holds; repeat it with --connect for each "
     "other\n"
     "replica. Jobs that workers already have, parked jobs and jobs submitted over gRPC\n"
     "without rpc.durable stay.\n"
     "Without --yes nothing is dropped. Exit status: 0 done, 1 a step was refused, 3 RabbitMQ or\n"
     "harbingerd could not be reached. The output says what was not covered.\n",
     cli_purge_options, cli_purge, true},
    {"replay", "JOURNAL [OPTION]...", "the decisions that a daemon has recorded, taken again",
     "JOURNAL is the file of the daemon's journal.path. With its configuration all decisions\n"
     "are the same; with another one, it says how many are not. What a snapshot had taught\n"
     "before the journal began is not known here.\n",
     cli_replay_options, cli_replay},
    {"simulate", "FILE | --generate KIND[:SEED] [OPTION]...",
     "what Harbinger would do to the jobs of a trace",
     "Serves the trace by each arm, at each load, with the daemon's own code and a clock that "
     "does\n"
     "not wait; prints latencies and their change against fifo. KIND is one of 'harbinger trace\n"
     "generate'. FILE is a trace, or a job log that 'harbinger trace convert' can read.\n"
     "\n"
     "The arm daemon predicts harbingerd: it has the backend, window, byte limit and spilling of\n"
     "--config, or the daemon's defaults. --set overrides them: --set backend=harbinger.\n",
     cli_simulate_options, cli_simulate},
    {"spill status", "[-c FILE] [--set KEY=VALUE]... [--queue NAME] [--json]",
     "how many jobs wait in a queue's spill queues",
     "Asks RabbitMQ, so harbingerd need not run. Jobs that a daemon holds are not counted.\n"
     "With a list of queues it covers all that have a name, or the one of --queue.\n",
     cli_spill_status_options, cli_spill_status, true},
    {"spill restore", "[-c FILE] [--set KEY=VALUE]... [--queue NAME] [--delete] [OPTION]...",
     "moves spilled jobs back into their queue, the oldest first",
     "Stop harbingerd first, and use its configuration. A job leaves its spill queue when\n"
     "RabbitMQ has confirmed it in the queue, so an interruption loses nothing, and a kill can\n"
     "duplicate one batch. The command stops at the queue's length limit; run it again later.\n"
     "It sees a limit or a TTL that a policy sets only with management.uri.\n"
     "Exit status: 0 done, 1 jobs are left, 3 RabbitMQ could not be reached.\n",
     cli_spill_restore_options, cli_spill_restore, true},
    {"top", "[--interval SECONDS]", "what a running harbingerd does, redrawn once a second",
     "Rates, what is held and waits, workers, and the keys with the most work. Ends with q or "
     "Ctrl-C.\n"
     "Where standard output is no terminal, one picture follows the other.\n",
     cli_top_options, cli_top, true},
    {"trace convert", "[--format NAME] [OPTION]... [FILE] [--out FILE]",
     "a log of another format as a trace",
     "Reads gzip directly. Rows come in any order. Bad rows are counted by reason and the first\n"
     "ones told; what a rule leaves out is counted, too.\n"
     "\n"
     "swf      jobs of the Standard Workload Format; key user,queue. Left out: jobs that never "
     "ran\n"
     "azure    Azure Functions 2021; key app,func, arrival end_timestamp - duration\n"
     "huawei   Huawei Cloud requests; key funcName,userID,pool, duration totalCost_worker,\n"
     "         arrival time_frontend - totalCost_frontend, size requestBodySize\n"
     "results  messages.tsv of a production flow; key job_type, producer service. Left out: jobs\n"
     "         that were not done\n"
     "csv      any table with a header row. Columns are found by their usual names, such as task,\n"
     "         received, started and runtime; separator, encoding, dates and units are detected\n"
     "json     the same columns in JSON Lines, an array of objects, or Flower's /api/tasks\n"
     "celery-log  the log of a Celery worker with --loglevel=INFO\n"
     "\n"
     "The last three need no --format.\n",
     cli_trace_convert_options, cli_trace_convert},
    {"trace info", "[--format NAME] [OPTION]... [FILE]",
     "how much work a log holds, and whether its keys tell the cost",
     "Reads a trace, or a log of another format as trace convert does. The first half of the jobs\n"
     "predicts the second: by the median of all, by that of each key, and by that of keys with at\n"
     "least 20 jobs whose p99 is at most 16 times their p50. Durations below 1 ms count as 1 ms.\n"
     "Near jobs are at most 64 places apart; their cost differs when it does by more than 2x.\n",
     cli_trace_info_options, cli_trace_info},
    {"trace export", "FILE", "the jobs of a trace as CSV",
     "Prints the columns key, arrival, duration, producer and size. Times are in seconds.\n",
     cli_trace_export_options, cli_trace_export},
    {"trace generate", "prodflow | prodflow-attempts | mg1 | toy | serverless [OPTION]...",
     "a trace from a seed",
     "prodflow    the reference's production flow, message by message: five services, nine types,\n"
     "            five phases. The duration is the planned cost\n"
     "prodflow-attempts  the same, and failing first attempts as jobs of their own, key timeout\n"
     "mg1         two classes at one server, whose waits have a closed form\n"
     "toy         sustained overload of one worker by equal jobs of three classes; or a backlog\n"
     "serverless  a stand-in for Azure Functions 2021, with its published statistics\n",
     cli_trace_generate_options, cli_trace_generate},
    {"why", "KEY [--json]", "what would happen to the next message of a key, and why",
     "KEY is PRODUCER/LABEL as harbinger keys shows it, or percent-encoded as in x-harbinger-id.\n",
     cli_why_options, cli_why, true},
    {0},
};

"""The scenarios of test_contract.py that check the contract's safety rules. The Go example plays only these.

Rule E has none, because it binds the handler. The packages lift it by rule 12.
"""

SCENARIOS = {
    "A": ["a_worker_shares_the_intake_with_one_that_has_no_package",
          "the_daemon_accepts_the_reports_and_the_worker_outlives_it"],
    "B": ["the_worker_runs_without_a_daemon_and_joins_a_late_work_queue",
          "a_forbidden_work_queue_gets_one_warning_for_all_consumers",
          "a_silent_work_queue_blocks_neither_the_channel_nor_the_exit",
          "a_deleted_work_queue_is_hidden_from_the_application",
          "the_connection_survives_the_deletion_of_a_quorum_work_queue",
          "both_consumers_keep_to_one_prefetch"],
    "C": ["expired_and_rejected_jobs_do_not_run_while_the_daemon_is_away",
          "a_job_outlives_the_work_queues_delivery_limit_and_is_dead_when_rejected",
          "a_job_that_a_policy_has_pushed_out_of_the_work_queue_runs",
          "a_dead_letter_that_is_replayed_to_the_exchange_in_its_history_runs"],
    "D": ["only_jobs_from_the_daemons_exchange_get_their_address_and_user_from_headers",
          "the_way_back_vouches_only_for_what_the_daemon_has_forwarded",
          "the_expiration_is_restored_only_while_it_is_the_daemons",
          "a_job_that_outlives_the_work_queues_delivery_limit_keeps_its_expiration",
          "the_daemons_jobs_keep_the_producers_priority",
          "the_daemons_mark_becomes_the_redelivered_flag",
          "malformed_headers_do_not_stop_a_job"],
    "F": ["a_missing_reports_exchange_gets_one_warning",
          "a_busy_worker_drains_a_backlog_and_exits_during_an_alarm"],
}

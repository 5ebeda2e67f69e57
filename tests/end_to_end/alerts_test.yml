# All is well for half an hour, and then each thing goes wrong.
rule_files: [../../host/features/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="stepd"}', values: 1x30 0x90}
      - {series: 'stepd_store_trouble', values: 0x30 1x90}
      - {series: 'stepd_store_free_bytes', values: 1000x30 1000-10x90}
      - {series: 'stepd_store_reserve_bytes', values: 16x121}
      - {series: 'stepd_store_free_bytes{instance="on-postgresql"}', values: 1000x30 1000-10x90}
      - {series: 'stepd_jobs_attention', values: 0x30 2x90}
      - {series: 'stepd_dead_letters', values: 0x30 2x90}
      - {series: 'stepd_early_letters', values: 0x5 3x20 0x5 1x90}
      - {series: 'stepd_step_wait_duration_seconds_sum{type="a.b"}', values: 0+1x30 30+600x90}
      - {series: 'stepd_step_wait_duration_seconds_count{type="a.b"}', values: 0+1x121}
      - {series: 'stepd_jobs{state="queued",instance="b"}', values: 5x121}
      - {series: 'stepd_step_calls_total{type="a.b",outcome="succeeded",instance="b"}', values: 0+1x30 30x90}
      - {series: 'stepd_step_calls_total{type="a.b",outcome="succeeded"}', values: 0+5x121}
      - {series: 'stepd_step_calls_total{type="a.b",outcome="retry"}', values: 0+1x30 30+9x90}
      - {series: 'stepd_queue_waiting{queue="stuck"}', values: 5x30 500x90}
      - {series: 'stepd_queue_waiting{queue="draining"}', values: 5000-10x121}
      - {series: 'stepd_limit_waiting{limit="stuck"}', values: 5x30 200+1x90}
      - {series: 'stepd_limit_waiting{limit="short"}', values: 20x121}
      - {series: 'stepd_breakers_open{limit="stuck"}', values: 0x10 1x2 0x16 1x90}
      - {series: 'stepd_schedules_failing', values: 0x30 1x90}
      - {series: 'stepd_schedule_missed_total{schedule="first"}', values: _x100 1x20}
      - {series: 'stepd_plugins{state="refused"}', values: 0x30 1x90}
      - {series: 'stepd_certificate_expiry_timestamp_seconds', values: 1213200x121}
      - {series: 'stepd_client_certificate_expiry_timestamp_seconds{file="a"}', values: 1213200x121}
      - {series: 'stepd_tokens_expiring', values: 0x30 1x90}
      - {series: 'stepd_problems{kind="backup_overdue"}', values: _x31 1x89}
      - {series: 'stepd_backup_last_success_timestamp_seconds', values: -169200x121}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="StepdDown"}', value: 1}
          - {labels: '{alertname="StepdStoreInTrouble"}', value: 1}
          - {labels: '{alertname="StepdDiskFullSoon"}', value: 1}
          - {labels: '{alertname="StepdJobsNeedAPerson"}', value: 1}
          - {labels: '{alertname="StepdDeadLetters"}', value: 1}
          - {labels: '{alertname="StepdEarlyLettersStay"}', value: 1}
          - {labels: '{alertname="StepdStepsWaitLong"}', value: 1}
          - {labels: '{alertname="StepdNothingMoves"}', value: 1}
          - {labels: '{alertname="StepdCallsFail"}', value: 1}
          - {labels: '{alertname="StepdQueueBacklog"}', value: 1}
          - {labels: '{alertname="StepdLimitBacklog"}', value: 1}
          - {labels: '{alertname="StepdBreakerOpen"}', value: 1}
          - {labels: '{alertname="StepdFiringsMissed"}', value: 1}
          - {labels: '{alertname="StepdScheduleFailing"}', value: 1}
          - {labels: '{alertname="StepdPluginRefused"}', value: 1}
          - {labels: '{alertname="StepdCertificateEnds"}', value: 1}
          - {labels: '{alertname="StepdClientCertificateEnds"}', value: 1}
          - {labels: '{alertname="StepdTokenExpires"}', value: 1}
          - {labels: '{alertname="StepdBackupOverdue"}', value: 1}
          - {labels: '{alertname="StepdNoBackup"}', value: 1}
  # After two hours of downtime, only the schedule that has missed more is reported, for an hour.
  - interval: 1m
    input_series:
      - {series: 'stepd_schedule_missed_total{schedule="more"}', values: 2x120 _x120 5x120}
      - {series: 'stepd_schedule_missed_total{schedule="same"}', values: 2x120 _x120 2x120}
    promql_expr_test:
      - expr: count by (schedule) (ALERTS)
        eval_time: 250m
        exp_samples: [{labels: '{schedule="more"}', value: 1}]
      - {expr: ALERTS, eval_time: 310m, exp_samples: []}
  # Two hosts of a shared store. Only b makes calls; then it is silent once, and a drains and loses
  # the database.
  - interval: 1m
    input_series:
      - {series: 'stepd_jobs{state="queued",instance="a"}', values: 5x60}
      - {series: 'stepd_host_jobs_held{instance="a"}', values: 0x60}
      - {series: 'stepd_step_calls_total{type="a.b",outcome="succeeded",instance="b"}', values: 0+1x30 30x30}
      - {series: 'stepd_hosts{state="silent",instance="a"}', values: 0x30 1 0x30}
      - {series: 'stepd_hosts{state="active",instance="a"}', values: 2x30 0x30}
      - {series: 'stepd_store_trouble{instance="a"}', values: 0x30 1x30}
      - {series: 'stepd_store_away{instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 38m
        exp_samples:
          - {labels: '{alertname="StepdStoreAway"}', value: 1}
          - {labels: '{alertname="StepdHostSilent"}', value: 1}
          - {labels: '{alertname="StepdNoActiveHost"}', value: 1}
      - expr: count(ALERTS{alertname="StepdNothingMoves",alertstate="firing"})
        eval_time: 50m
        exp_samples: [{labels: '{}', value: 1}]
  # The figures of a store raise one alert for each store, and a host's own one for each host.
  - interval: 1m
    input_series:
      - {series: 'stepd_jobs_attention{job="eu",instance="a",pod="stepd-0"}', values: 1x20}
      - {series: 'stepd_jobs_attention{job="eu",instance="b",pod="stepd-1"}', values: 1x20}
      - {series: 'stepd_jobs_attention{job="us",instance="c"}', values: 1x20}
      - {series: 'stepd_backlog_jobs{type="a.b",waits_for="worker",instance="a"}', values: 1x20}
      - {series: 'stepd_backlog_jobs{type="a.b",waits_for="worker",instance="b"}', values: 1x20}
      - {series: 'stepd_plugins{state="refused",instance="a"}', values: 1x20}
      - {series: 'stepd_plugins{state="refused",instance="b"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="StepdJobsNeedAPerson"}', value: 2}
          - {labels: '{alertname="StepdNoWorker"}', value: 1}
          - {labels: '{alertname="StepdPluginRefused"}', value: 2}
  # A backlog that shrinks and a short gap between two workers are not reported. The alert for a
  # missing worker goes on when the vacant pool leaves the catalogue.
  - interval: 1m
    input_series:
      - {series: 'stepd_backlog_jobs{type="a.grows",waits_for="slot"}', values: 200+1x60}
      - {series: 'stepd_backlog_jobs{type="a.shrinks",waits_for="slot"}', values: 9000-10x60}
      - {series: 'stepd_backlog_jobs{type="a.deploys",waits_for="worker"}', values: _x48 3x2}
      - {series: 'stepd_backlog_jobs{type="a.gone",waits_for="worker"}', values: _x45 3 stale}
      - {series: 'stepd_backlog_jobs{type="a.gone",waits_for="type"}', values: _x46 3x10}
    promql_expr_test:
      - expr: count by (alertname, type) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="StepdWorkerBacklog",type="a.grows"}', value: 1}
          - {labels: '{alertname="StepdNoWorker",type="a.gone"}', value: 1}
  # The failures of a workflow are summed over hosts. The first failure of a rare workflow is seen,
  # because its series starts at 0. Occasional failures and cancelled jobs are not reported.
  - interval: 1m
    input_series:
      - {series: 'stepd_jobs_settled_total{workflow="order",state="succeeded",instance="a"}', values: 0+10x60}
      - {series: 'stepd_jobs_settled_total{workflow="order",state="compensated",instance="b"}', values: 0+1x30 30+20x30}
      - {series: 'stepd_jobs_settled_total{workflow="rare",state="failed"}', values: 0x40 1x20}
      - {series: 'stepd_jobs_settled_total{workflow="calm",state="succeeded"}', values: 0+10x60}
      - {series: 'stepd_jobs_settled_total{workflow="calm",state="failed"}', values: 0+1x60}
      - {series: 'stepd_jobs_settled_total{workflow="calm",state="cancelled"}', values: 0+50x60}
      - {series: 'stepd_jobs_settled_total{workflow="idle",state="failed"}', values: 3x60}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}
      - expr: count by (alertname, workflow) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="StepdWorkflowFails",workflow="order"}', value: 1}
          - {labels: '{alertname="StepdWorkflowFails",workflow="rare"}', value: 1}
  # A doubt is reported for an hour, also if a host's first sample has it. Other notices are not.
  - interval: 1m
    input_series:
      - {series: 'stepd_notices_total{code="compensated_in_doubt"}', values: 0x70 1x90}
      - {series: 'stepd_notices_total{code="abandoned_in_doubt"}', values: _x70 1x90}
      - {series: 'stepd_notices_total{code="setting_ignored"}', values: 0+1x160}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="StepdJobsInDoubt"}', value: 2}
      - {expr: ALERTS, eval_time: 150m, exp_samples: []}
  # A refused delivery is reported for an hour. The requests of crawlers are not.
  - interval: 1m
    input_series:
      - {series: 'stepd_webhook_requests_total{webhook="a",outcome="bad_signature"}', values: _x70 1x90}
      - {series: 'stepd_webhook_requests_total{webhook="b",outcome="bad_value"}', values: 1x70 2x90}
      - {series: 'stepd_webhook_requests_total{webhook="a",outcome="accepted"}', values: 1+1x160}
      - {series: 'stepd_webhook_requests_total{webhook="a",outcome="bad_request"}', values: 1+1x160}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="StepdWebhookRefuses"}', value: 2}
      - {expr: ALERTS, eval_time: 150m, exp_samples: []}
  # A long wait in a queue, and a schedule that recovers with its next job, are not reported.
  - interval: 1m
    input_series:
      - {series: 'stepd_oldest_waiting_job_age_seconds{waits_for="slot"}', values: 0x20 0+60x40}
      - {series: 'stepd_oldest_waiting_job_age_seconds{waits_for="queue"}', values: 9000+60x60}
      - {series: 'stepd_schedule_consecutive_failures{schedule="nightly"}', values: _x31 1x30}
      - {series: 'stepd_schedule_consecutive_failures{schedule="often"}', values: _x40 1x4 stale}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}
      - expr: count by (alertname, waits_for, schedule) (ALERTS{alertstate="firing"})
        eval_time: 58m
        exp_samples:
          - {labels: '{alertname="StepdJobsWaitLong",waits_for="slot"}', value: 1}
          - {labels: '{alertname="StepdScheduledJobsFail",schedule="nightly"}', value: 1}

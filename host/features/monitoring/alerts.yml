# For rule_files of Prometheus, whose scrape job is called stepd. Every host of a store reports that
# store's figures, so their alerts drop the labels that tell hosts apart, and fire once.
# tools/generate makes docs/reference/alerts.md of this file.
groups:
  - name: stepd
    rules:
      - alert: StepdDown
        expr: up{job="stepd"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "stepd does not answer: look at its log"
          description: "A scrape fails. Read the daemon's log; check the listener and the token of Prometheus."
      - alert: StepdStoreInTrouble
        expr: stepd_store_trouble == 1 unless stepd_store_away == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "no job is accepted: stepctl doctor"
          description: "The store accepts no job, as on a full disk. Run `stepctl doctor`."
          manual: "docs/operating/backup.md#a-full-disk"
      - alert: StepdStoreAway
        expr: stepd_store_away == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "PostgreSQL cannot be reached or is read-only: stepctl status"
          description: "PostgreSQL is unreachable or read-only. Run `stepctl status`; restore the connection or the primary."
      # A silent host is buried when its lease ends, so few scrapes see it.
      - alert: StepdHostSilent
        expr: max by (job) (max_over_time(stepd_hosts{state="silent"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "a host has missed its heartbeats: stepctl host list"
          description: "A host has missed heartbeats in the last 10 minutes. Run `stepctl host list`, and read that host's log."
      - alert: StepdNoActiveHost
        expr: max by (job) (stepd_hosts{state="active"}) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "all hosts are draining and no call starts: stepctl host resume HOST"
          description: "All hosts are draining. Run `stepctl host resume HOST`."
      # Only SQLite has a reserve. stepd cannot see the disk of a PostgreSQL server.
      - alert: StepdDiskFullSoon
        expr: predict_linear(stepd_store_free_bytes[6h], 86400) < 0 and stepd_store_reserve_bytes
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the disk is full within a day: make room, or shorten [retention]"
          description: "At the rate of the last 6 hours, SQLite's disk fills within a day. PostgreSQL's disk needs your own alert. Free space, or shorten retention."
          manual: "docs/operating/jobs.md#retention-deleting-old-jobs"
      - alert: StepdJobsNeedAPerson
        expr: max without (instance, pod) (stepd_jobs_attention > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "jobs need attention: stepctl job list --attention --all-tenants"
          description: "A job needs attention. Run `stepctl job list --attention --all-tenants`; repair it."
          manual: "docs/operating/jobs.md#a-stuck-or-parked-job"
      - alert: StepdDeadLetters
        expr: max without (instance, pod) (stepd_dead_letters > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "messages could not be delivered: stepctl tenant list, stepctl message dead"
          description: "A dead letter exists. Run `stepctl message dead`; replay or discard it."
          manual: "docs/guides/messages.md#dead-letters"
      - alert: StepdEarlyLettersStay
        expr: max without (instance, pod) (stepd_early_letters > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "messages wait for a saga instance that has not started; check their correlation ids: stepctl tenant list, stepctl message dead"
          description: "Messages wait for a saga instance that has not started. Check the correlation ids in `stepctl message dead`."
      - alert: StepdStepsWaitLong
        expr: >-
          rate(stepd_step_wait_duration_seconds_sum[10m])
          / rate(stepd_step_wait_duration_seconds_count[10m]) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "steps of {{ $labels.type }} wait more than five minutes for a worker: stepctl top"
          description: "A type's steps wait over 5 minutes for a slot, on average. Run `stepctl top`; add workers, cores or call slots."
      # On a shared store, the calls of any host count.
      - alert: StepdNothingMoves
        expr: >-
          max without (instance, pod) (
          sum without (state) (stepd_jobs{state="queued"}) > 0
          unless sum without (type, outcome) (rate(stepd_step_calls_total[5m])) > 0
          unless (stepd_host_jobs_held and on (job) rate(stepd_step_calls_total[5m]) > 0))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "jobs are queued and no call ends: stepctl top"
          description: "Jobs are queued, and no call has ended in 5 minutes. Look for hanging calls in `stepctl top`."
      - alert: StepdCallsFail
        expr: >-
          sum without (outcome) (rate(stepd_step_calls_total{type!="stepd.flow",outcome!~"succeeded|suspended|no_effect|cancelled"}[15m]))
          / sum without (outcome) (rate(stepd_step_calls_total[15m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "more than half the calls of {{ $labels.type }} fail: stepctl job failures --retrying --all-tenants, and the log"
          description: "Over half of a type's calls in 15 minutes fail. Run `stepctl job failures --retrying --all-tenants`, and read the daemon's log."
      # Each host counts the jobs that it has settled. Cancelled and discarded jobs do not count.
      - alert: StepdWorkflowFails
        expr: >-
          sum by (job, workflow) (increase(stepd_jobs_settled_total{state=~"failed|compensated"}[15m]))
          / sum by (job, workflow) (increase(stepd_jobs_settled_total{state=~"succeeded|failed|compensated"}[15m])) > 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "more than a fifth of the jobs of the workflow {{ $labels.workflow }} fail: stepctl job failures --all-tenants --since 1h"
          description: "Over a fifth of a workflow's jobs in 15 minutes end `failed` or `compensated`. Run `stepctl job failures --all-tenants --since 1h`."
      # Queues and limits make jobs wait on purpose, and StepdNoWorker reports a missing step type.
      - alert: StepdJobsWaitLong
        expr: >-
          max without (instance, pod) (
          stepd_oldest_waiting_job_age_seconds{waits_for="slot"} > 900)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a job that could run has waited for more than 15 minutes: stepctl top, stepctl worker list"
          description: "A job has waited over 15 minutes for a slot. Run `stepctl top` and `stepctl worker list`; add workers, cores or call slots."
      - alert: StepdQueueBacklog
        expr: >-
          max without (instance, pod) (
          stepd_queue_waiting > 100 and stepd_queue_waiting >= stepd_queue_waiting offset 30m)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the backlog of the queue {{ $labels.queue }} is not shrinking: stepctl queue list"
          description: "Over 100 jobs wait in a queue, and no fewer than 30 minutes ago. Run `stepctl queue show NAME`; look for a pause or a parked job, or raise its numbers."
      - alert: StepdLimitBacklog
        expr: >-
          max without (instance, pod) (
          stepd_limit_waiting > 100 and stepd_limit_waiting >= stepd_limit_waiting offset 30m)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the backlog of the limit {{ $labels.limit }} is not shrinking: stepctl limit list"
          description: "Over 100 calls wait for a limit, and no fewer than 30 minutes ago. Run `stepctl limit show NAME`; look for a pause or an open breaker, or raise its numbers."
      - alert: StepdWorkerBacklog
        expr: >-
          max without (instance, pod) (
          stepd_backlog_jobs{waits_for="slot"} > 100 and stepd_backlog_jobs >= stepd_backlog_jobs offset 30m)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the backlog of {{ $labels.type }} is not shrinking, so add workers: stepctl worker list"
          description: "Over 100 jobs wait for busy workers, and no fewer than 30 minutes ago. Run `stepctl worker list`; add workers."
      - alert: StepdNoWorker
        expr: >-
          max without (instance, pod) (
          sum without (waits_for) (stepd_backlog_jobs{waits_for!="slot"}) > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "no worker, plugin or step server runs the jobs that wait for {{ $labels.type }}: stepctl worker list"
          description: "Jobs wait for a type that no worker, plugin or step server runs. Run `stepctl worker list`; start what is missing."
      - alert: StepdJobsInDoubt
        # The second part sees a notice that a new host records before its first scrape.
        expr: >-
          increase(stepd_notices_total{code=~".*_in_doubt"}[1h]) > 0
          or (stepd_notices_total{code=~".*_in_doubt"} > 0 unless stepd_notices_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: "a job may have left an effect: stepctl job list --all-tenants --notice {{ $labels.code }}"
          description: "A job got a notice of doubt in the last hour. Run `stepctl job list --all-tenants --notice in_doubt`, then `job why`."
          manual: "docs/reference/notices.md"
      - alert: StepdBreakerOpen
        expr: max without (instance, pod) (stepd_breakers_open > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a circuit breaker of {{ $labels.limit }} stays open: stepctl limit show {{ $labels.limit }}"
          description: "A circuit breaker is open. Read the last errors in `stepctl limit show NAME`."
          manual: "docs/guides/limits.md#circuit-breakers"
      # Not increase(): the series begins with the first miss, and has a gap while stepd is down.
      - alert: StepdFiringsMissed
        expr: >-
          max without (instance, pod) (
          stepd_schedule_missed_total
          > (last_over_time(stepd_schedule_missed_total[7d] offset 1h) or 0 * stepd_schedule_missed_total))
        labels: {severity: warning}
        annotations:
          summary: "the schedule {{ $labels.schedule }} has missed firings: stepctl schedule list, stepctl schedule backfill"
          description: "A schedule has missed a firing in the last hour. Run `stepctl schedule list`; backfill."
          manual: "docs/guides/schedules.md#backfill"
      - alert: StepdScheduleFailing
        expr: max without (instance, pod) (stepd_schedules_failing > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the last firing of a schedule was refused: stepctl status"
          description: "A schedule's last firing was refused. Run `stepctl status`; correct the schedule's job."
      - alert: StepdScheduledJobsFail
        expr: max without (instance, pod) (stepd_schedule_consecutive_failures > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the latest jobs of the schedule {{ $labels.schedule }} have failed: stepctl status"
          description: "A schedule's latest job has failed. Run `stepctl schedule show NAME`; fix the cause and run `stepctl job rerun ID --failed`."
          manual: "docs/guides/schedules.md#failed-jobs"
      # The second part sees the first refusal, with which a series begins.
      - alert: StepdWebhookRefuses
        expr: >-
          increase(stepd_webhook_requests_total{outcome!~"accepted|repeated|ignored|bad_request|no_such_webhook"}[1h]) > 0
          or (stepd_webhook_requests_total{outcome!~"accepted|repeated|ignored|bad_request|no_such_webhook"}
          unless stepd_webhook_requests_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: "a webhook has refused deliveries with {{ $labels.outcome }}: stepctl webhook show {{ $labels.webhook }}"
          description: "A webhook has refused a delivery in the last hour. `stepctl webhook show NAME` gives the reason; have the sender deliver again."
      - alert: StepdPluginRefused
        expr: stepd_plugins{state="refused"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a plugin is refused: stepctl plugin list"
          description: "A plugin file is refused. `stepctl plugin list` gives the reason."
      - alert: StepdCertificateEnds
        expr: stepd_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the certificate ends within two weeks: write another in its place"
          description: "The TLS certificate expires within 14 days. Replace its files; stepd reloads them."
      - alert: StepdClientCertificateEnds
        expr: stepd_client_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the certificate {{ $labels.file }} expires within two weeks: replace it"
          description: "The client certificate of a plugin, a connection or a URL's `sslcert` expires within 14 days. Replace its files."
      - alert: StepdTokenExpires
        expr: max without (instance, pod) (stepd_tokens_expiring > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "a token expires soon, or has just expired: stepctl doctor"
          description: "A token is within 14 days, or a quarter of its life, of its expiry (`stepd_tokens_expiring`). `stepctl doctor` names it; rotate it."
          manual: "docs/operating/access.md#rotating-credentials"
      - alert: StepdBackupOverdue
        expr: stepd_problems{kind="backup_overdue"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a scheduled backup is overdue: stepctl status"
          description: "A scheduled backup of SQLite is half an interval late. Check the timer or the container that makes them."
          manual: "docs/operating/backup.md#hourly-backups-to-another-machine"
      - alert: StepdNoBackup
        expr: time() - stepd_backup_last_success_timestamp_seconds > 2 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "no backup was made for two days: stepctl backup FILE"
          description: "No backup of SQLite was made for two days. Run `stepctl backup FILE`."

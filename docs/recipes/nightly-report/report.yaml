kind: workflow
name: report
args_schema: {type: object, required: [name, from, to]}
steps:
  - id: write
    step: program.run
    args: {command: report, input: {$ref: /args}}
---
kind: schedule
name: nightly
cron: "30 2 * * *"
zone: Europe/Berlin
overlap: queue_all
catch_up: all
job:
  workflow: report
  args:
    name: {$cel: "format_time(scheduled_at, '%F-%H%M')"}
    from: {$cel: previous_at}
    to: {$cel: scheduled_at}

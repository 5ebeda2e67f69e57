kind: workflow
name: greet
description: Greets somebody.
tags: {shop: berlin}
args_schema: {type: object, properties: {who: {type: string}}}
steps: [{id: it, step: demo.greet, args: {name: {$ref: /args/who, $default: you}}}]
---
kind: workflow
name: loop
steps:
  - {id: never, step: demo.noop, if: "false"}
  - {id: each, for_each: args.items, step: wait.event, args: {key: {$text: "loop ${item}"}}}
---
{kind: workflow, name: spare, steps: [{id: it, step: demo.noop}]}
---
{kind: queue, name: single, concurrency: 1}
---
{kind: queue, name: accounts, concurrency: 20, per_key: {key: args.account, concurrency: 1}}
---
{kind: queue, name: paced, rate: 7/h, burst: 1, per_key: {key: args.account, rate: 1/d}}
---
kind: queue
name: reindex
overlap: debounce
debounce: {quiet: 30d, max_wait: 50d}
per_key: {key: args.who, concurrency: 1}
---
{kind: queue, name: spare, concurrency: 2}
---
{kind: limit, name: calm, step: demo.greet, concurrency: 2}
---
{kind: limit, name: flaky, step: demo.flaky, breaker: {failures: 1, pause: 365d}}
---
kind: limit
name: hooks
step: http.*
if: args.url.contains('/hooks/')
rate: 50/s
per_key: {key: url_host(args.url), rate: 5/s, burst: 1, breaker: {failures: 5, pause: 30s}}
---
{kind: limit, name: spare, step: demo.split, concurrency: 1}
---
kind: schedule
name: yearly
cron: 30 2 1 1 *
zone: Europe/Berlin
catch_up: none
job: {workflow: greet, args: {who: all}}
---
{kind: schedule, name: rare, every: 365d, job: {steps: [{id: it, step: demo.noop}]}}
---
{kind: schedule, name: spare, every: 365d, job: {workflow: greet}}
---
{kind: subscription, name: welcome, type: site.registered, job: {workflow: greet}}
---
kind: subscription
name: refuser
type: site.refused
job: {steps: [{id: it, step: demo.refuse}]}
---
{kind: webhook, name: hook, scheme: github, secret: {$secret: hook}, type: site.hook}
---
{kind: webhook, name: spare, scheme: stripe, secret: {$secret: hook}, type: site.paid}

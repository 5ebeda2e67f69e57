kind: workflow
name: order
args_schema: {type: object, required: [account, total, lines]}
queue: accounts
tags: {account: {$ref: /args/account}}
steps:
  - id: approve
    if: args.total > 10000
    step: wait.event
    args: {key: {$text: "approval/${job.first_id}"}, timeout: 3d}
  - id: reject
    if: has(steps.approve.output) && !steps.approve.output.data.ok
    fail: {code: rejected}
  - id: reserve
    for_each: args.lines
    parallel: 8
    step: stock.reserve
    args: {sku: {$ref: /item/sku}}
  - id: pay
    if: has(args.card)
    workflow: charge
    args: {card: {$ref: /args/card}}
    catch: {codes: [declined], workflow: invoice, args: {$ref: /args}}
    else: {workflow: invoice, args: {$ref: /args}}
  - id: track
    until: output.status == 'sent'
    every: 1s
    times_max: 100
    step: carrier.status
    args: {account: {$ref: /args/account}, poll: {$ref: /index}}
output: {paid_by: {$ref: /steps/pay/output/method}}
---
kind: workflow
name: charge
args_schema: {type: object, required: [card]}
steps:
  - {id: charge, step: payment.charge, args: {card: {$ref: /args/card}}}
---
kind: workflow
name: invoice
args_schema: {type: object, required: [account]}
steps:
  - {id: send, step: payment.invoice, args: {account: {$ref: /args/account}}}
---
kind: queue
name: accounts
per_key: {key: args.account, concurrency: 1}

kind: queue
name: accounts
per_key: {key: args.account, concurrency: 1}
---
kind: workflow
name: deposit
args_schema: {type: object, required: [api, account, cents]}
queue: accounts
steps:
  - id: read
    step: http.request
    args: {method: GET, url: {$text: "${args.api}/${url_encode(args.account)}"}}
  - id: write
    pivot: true
    step: http.request
    args:
      method: PUT
      url: {$text: "${args.api}/${url_encode(args.account)}"}
      json: {balance: {$cel: steps.read.output.json.balance + args.cents}}
output: {$ref: /steps/write/output/json}

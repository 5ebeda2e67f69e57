kind: limit
name: partner
step: http.request
per_key:
  key: url_host(args.url)
  concurrency: 2
  rate: 5/s
  burst: 1
  breaker: {failures: 3, pause: 2s}
---
kind: workflow
name: sync
args_schema: {type: object, required: [api, ids]}
steps:
  - id: fetch
    for_each: args.ids
    parallel: 100
    step: http.request
    args: {url: {$text: "${args.api}/customers/${item}"}}

kind: workflow
name: rate
args_schema: {type: object, required: [review]}
steps:
  - {id: pick, step: reviews.machine, runs_on: gpu}
  - id: local
    runs_on: {$ref: /steps/pick/output}
    steps:
      - {id: fetch, step: reviews.fetch, args: {url: {$ref: /args/review}}, retry: {attempts_max: 20}}
      - {id: score, step: reviews.score, timeout: 10m}
    finally: {step: reviews.discard}
  - id: report
    step: http.request
    args: {method: POST, url: {$text: "${args.review}/score"}, json: {$ref: /steps/local/output}}
output: {machine: {$ref: /steps/pick/output}, score: {$ref: /steps/local/output}}

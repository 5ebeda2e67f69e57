kind: workflow
name: rate
args_schema: {type: object, required: [review]}
steps:
  - id: local
    runs_on: {one_of: "box*"}
    steps:
      - {id: fetch, step: reviews.fetch, args: {url: {$ref: /args/review}}, retry: {attempts_max: 20}}
      - {id: score, step: reviews.score, timeout: 10m}
    finally: {step: reviews.discard}
  - id: report
    step: http.request
    args: {method: POST, url: {$text: "${args.review}/score"}, json: {$ref: /steps/local/output}}
output: {score: {$ref: /steps/local/output}}

kind: workflow
name: notify
args_schema: {type: object, required: [urls, event]}
steps:
  - id: send
    for_each: args.urls
    as: url
    parallel: 20
    step: http.request
    args: {method: POST, url: {$ref: /url}, json: {$ref: /args/event}}
    retry: {attempts_max: 3, initial: 200ms}  # short for this demo; {attempts_max: 20} lasts an hour
    output: {url: {$ref: /url}}
    catch:
      in_doubt: true  # the handler only takes a note, so a request that may have arrived is fine
      output: {url: {$ref: /url}, error: {$ref: /error/code}}
output:
  delivered: {$cel: "size(steps.send.output.filter(result, !has(result.error)))"}
  errors: {$cel: "steps.send.output.filter(result, has(result.error)).map(result, result.error)"}

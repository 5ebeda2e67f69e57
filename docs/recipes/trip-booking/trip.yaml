kind: workflow
name: trip
args_schema: {type: object, required: [api, traveller, starts]}
steps:
  - id: book
    for_each: [flights, hotels, cars]
    as: service
    step: http.request
    args:
      method: POST
      url: {$text: "${args.api}/${service}"}
      json: {traveller: {$ref: /args/traveller}}
    output: {$ref: /output/json/booking}
    compensate:
      step: http.request
      args:
        method: DELETE
        url: {$text: "${args.api}/${service}/by-key/${url_encode(execute_key)}"}
        accept_statuses: [404]
  - id: decide
    race:
      - {id: confirmed, step: wait.event, args: {key: {$text: "confirm/${job.first_id}"}}}
      - id: late
        step: wait.until
        args: {time: {$cel: "timestamp(args.starts) - duration('48h')"}}
  - id: give_up
    if: steps.decide.output.winner == 'late'
    fail: {code: not_confirmed}
output: {$ref: /steps/book/output}
finally:
  step: http.request
  args:
    method: POST
    url: {$text: "${args.api}/notices"}
    json: {traveller: {$ref: /args/traveller}, state: {$ref: /outcome/state}}

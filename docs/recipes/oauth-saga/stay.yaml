kind: workflow
name: stay
args_schema: {type: object, required: [guest, patience]}
steps:
  - id: reserve
    step: http.request
    args: {connection: hotel, method: PUT, url: {$text: "/${args.guest}/rooms/${job.first_id}"}}
    compensate:
      step: http.request
      args:
        connection: hotel
        method: DELETE
        url: {$text: "/${args.guest}/rooms/${job.first_id}"}
        accept_statuses: [404]
  - id: paid
    step: wait.event
    args: {key: {$text: "paid/${job.first_id}"}, timeout: {$ref: /args/patience}}
  - id: confirm
    step: http.request
    pivot: true
    args: {connection: hotel, method: POST, url: {$text: "/${args.guest}/rooms/${job.first_id}/confirmation"}}

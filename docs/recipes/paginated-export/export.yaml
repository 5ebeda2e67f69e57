kind: workflow
name: export
args_schema: {type: object, required: [api]}
steps:
  - id: pages
    until: output.cursor == null
    times_max: 10000
    initial: {cursor: "", count: 0}
    steps:
      - id: fetch
        step: http.request
        args: {url: {$text: "${args.api}/customers"}, query: {cursor: {$cel: previous.cursor}}}
      - id: store
        step: http.request
        args:
          method: PUT
          url: {$text: "${args.api}/archive/page-${index}"}
          json: {$ref: /steps/fetch/output/json/customers}
      - id: page
        output: {$ref: /steps/fetch/output/json}
    output:
      cursor: {$ref: /output/next}
      count: {$cel: previous.count + size(output.customers)}
output: {exported: {$ref: /steps/pages/output/count}}

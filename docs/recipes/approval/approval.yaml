kind: workflow
name: approval
args_schema:
  type: object
  required: [chat, expense]
  properties:
    patience: {type: string, default: 2d}
steps:
  - id: ask
    step: http.request
    args:
      method: POST
      url: {$ref: /args/chat}
      json: {to: manager, text: {$text: "Please decide on expense ${args.expense}."}}
  - id: decision
    race:
      - id: answered
        step: wait.event
        args: {key: {$text: "expense/${args.expense}"}}
      - id: chase
        steps:
          - id: remind
            for_each:
              - {to: manager, text: {$text: "Reminder: expense ${args.expense} is waiting."}}
              - {to: director, text: {$text: "Escalation: expense ${args.expense} has no answer."}}
            steps:
              - {id: wait, step: wait.sleep, args: {time: {$ref: /args/patience}}}
              - id: send
                step: http.request
                args: {method: POST, url: {$ref: /args/chat}, json: {$ref: /item}}
          - {id: last_chance, step: wait.sleep, args: {time: {$ref: /args/patience}}}
  - id: expired
    if: steps.decision.output.winner == 'chase'
    fail: {code: no_answer, message: nobody has decided}
output: {$ref: /steps/decision/output/output/data}

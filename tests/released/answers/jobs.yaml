# The jobs of the store. Each is submitted under each of its `as`, and must reach its `state`.
# The steps `shop.*` are those of the scripted worker in compare_answers.py.
# A job whose name begins with `to_` is there to be changed, and `<each>` leaves it out.
- as: [succeeded, to_undo, to_delete]
  state: succeeded
  job:
    name: order
    tags: {order: 17, customer: "Zoë"}
    args: {who: "Zoë \"<&>\" \u2028 😀", numbers: [0.1, 1.0, 1.0e+21, -0.0, 18446744073709551615], none: null}
    output: {$ref: /args}
    steps:
      - {id: keep, step: demo.undoable, args: {note: a}}
      - {id: greet, step: demo.greet, args: {name: {$ref: /args/who}}, description: Says hello.}
      - {id: log, step: shop.log}
- as: [keyed]
  state: succeeded
  job: {key: once, priority: 5, deadline: 30d, workflow: greet, args: {who: ann}}
- as: [failed, to_rerun, was_rerun]
  state: failed
  job: {name: refusal, steps: [{id: it, step: demo.refuse, args: {code: sold_out, message: Not today}}]}
- as: [compensated]
  state: compensated
  job:
    steps:
      - {id: keep, step: demo.undoable, args: {note: a}}
      - {id: each, for_each: [1, 2], step: demo.undoable, args: {note: b}}
      - {id: stop, fail: {code: no_stock, message: Nothing is left, details: {left: 0}}}
- as: [caught]
  state: succeeded
  job:
    steps:
      - {id: try, step: demo.refuse, catch: {output: fine}}
      - {id: poll, until: "true", times_max: 3, step: demo.noop}
      - {id: inner, workflow: greet}
    finally: {step: demo.noop}
- as: [parent]
  state: succeeded
  job: {name: split, steps: [{id: all, step: demo.undoable_many, args: {notes: [tea]}}]}
- as: [waiting, cancelled, paused, to_cancel, to_pause, to_resume]
  state: waiting
  job:
    name: approval
    steps:
      - {id: keep, step: demo.undoable, args: {note: a}}
      - {id: it, step: wait.event, args: {key: never}}
- as: [looping]
  state: waiting
  job: {workflow: loop, args: {items: [a, b, c]}}
- as: [parked, to_retry, to_abandon, to_skip, to_resolve]
  state: parked
  job: {name: payment, steps: [{id: it, step: shop.doubt}]}
- as: [retrying]
  state: waiting
  job: {steps: [{id: it, step: shop.later}]}
- as: [stranded]
  state: any
  job: {steps: [{id: it, step: shop.lost}]}
- as: [running]
  state: any
  job: {steps: [{id: it, step: shop.hold}]}
- as: [compensating]
  state: compensating
  job:
    steps:
      - {id: keep, step: demo.noop, compensate: {step: shop.absent}}
      - {id: it, step: demo.refuse}
- as: [unserved]
  state: any
  job: {steps: [{id: it, step: shop.absent}]}
- as: [broken]
  state: any
  job: {steps: [{id: it, step: demo.flaky, args: {failures: 1000}}]}
- as: [holder]
  state: waiting
  job: &account {queue: accounts, args: {account: ann}, steps: [{id: it, step: wait.event, args: {key: never}}]}
- {as: [queued], state: any, job: *account}
- as: [paced, throttled]
  state: any
  job: {queue: paced, args: {account: bob}, workflow: greet}
- as: [dropped, debounced]
  state: any
  job: {queue: reindex, workflow: greet, args: {who: ann}}
- as: [delayed, to_reschedule]
  state: any
  job: {run_at: "2090-01-01T00:00:00Z", workflow: greet}
- as: [prepared, to_check]
  state: prepared
  job: {transaction: {database: shop, check_after: 100d}, steps: [{id: it, step: demo.noop}]}
- as: [discarded]
  state: discarded
  job: {transaction: {database: shop, check_after: 10ms}, steps: [{id: it, step: demo.noop}]}
- as: [damaged]  # Only the copy for the HTTP requests has it damaged.
  state: waiting
  job: {steps: [{id: it, step: wait.event, args: {key: undamaged}}]}

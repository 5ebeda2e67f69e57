kind: webhook
name: github
scheme: github
secret: {$secret: github}
if: headers['x-github-event'] == 'push' && !body.deleted  # Deleting a branch is a push too.
type: github.push
body_bytes_max: 26214400  # GitHub sends up to 25 MB.
body: {$cel: "{'repository': body.repository.full_name, 'ref': body.ref, 'after': body.after}"}
---
kind: subscription
name: build-on-push
type: github.push
job:
  workflow: build
  args:
    repository: {$ref: /args/body/repository}
    ref: {$ref: /args/body/ref}
    commit: {$ref: /args/body/after}
---
kind: queue
name: builds
per_key: {key: args.repository, concurrency: 1}
---
kind: workflow
name: build
queue: builds
args_schema: {type: object, required: [repository, ref, commit]}
steps:
  - id: build
    if: args.ref == 'refs/heads/main'
    step: program.run
    args:
      command: build
      output_format: none  # What the build prints goes to the job's log.
      environment: {REPOSITORY: {$ref: /args/repository}, COMMIT: {$ref: /args/commit}}

kind: workflow
name: order
args_schema: {type: object, required: [account, total, lines]}
queue: accounts
tags: {account: {$ref: /args/account}}
steps:
  - {id: order, step: shop.fulfil, args: {$ref: /args}}

module stepd.invalid/tests

go 1.25.0

require stepd.invalid/stepd v0.0.0

require github.com/coder/websocket v1.8.15 // indirect

replace stepd.invalid/stepd => ../../sdk/go

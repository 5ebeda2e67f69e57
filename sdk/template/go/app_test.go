package main

import (
	"errors"
	"testing"

	"stepd.invalid/stepd"
	"stepd.invalid/stepd/stepdtest"
)

// A step is an ordinary function, so this test needs no daemon.
func TestChargeReturnsReceipt(t *testing.T) {
	ctx, _ := stepdtest.Context(t)

	receipt, err := charge(ctx, Order{Item: "cup"})

	if err != nil || receipt != "receipt for cup" {
		t.Fatalf("got %q, %v", receipt, err)
	}
}

// This test runs the function with its real steps on a private stepd.
func TestSoldOutItemIsRefunded(t *testing.T) {
	daemon := stepdtest.StartDaemon(t, "")
	daemon.StartWorker(newWorker(stepd.WorkerConfig{Endpoint: daemon.Endpoint}))

	job, err := orderFlow.Submit(t.Context(), daemon.Client, Order{Item: "unicorn"})
	if err != nil {
		t.Fatal(err)
	}
	_, err = job.Wait(t.Context())

	failed, ok := errors.AsType[*stepd.JobError](err)
	if !ok || failed.Code() != "sold_out" || failed.Job.State != "compensated" {
		t.Fatalf("got %v, and not a rollback", err)
	}
}

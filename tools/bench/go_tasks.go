// This program is the Go side of go_tasks.py: go_tasks TASKS SLOTS SUBMITTERS BATCH.
//
// It runs a worker, submits the tasks, and prints how many succeed in a second, after a tenth as a
// warm-up. With 0 tasks, it is only a worker. $CPU_PROFILE names a file for a profile.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"runtime/pprof"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"stepd.invalid/stepd"
)

type arguments struct {
	Number int `json:"number,omitzero"`
}

var task = stepd.NewStep[arguments, stepd.None]("bench.call")

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func submit(ctx context.Context, client *stepd.Client, first, end int) {
	if end == first+1 {
		must(task.Submit(ctx, client, arguments{first}))
		return
	}
	var jobs []stepd.Job
	for number := first; number < end; number++ {
		jobs = append(jobs, task.Job(arguments{number}))
	}
	must(client.SubmitMany(ctx, jobs))
}

func succeeded(ctx context.Context, client *stepd.Client) int {
	var status struct{ Jobs map[string]int }
	must(0, client.Request(ctx, "GET", "/v1/status", nil, &status))
	return status.Jobs["succeeded"]
}

func main() {
	number := func(position int) int { return must(strconv.Atoi(os.Args[position])) }
	tasks, slots, submitters, batch := number(1), number(2), number(3), number(4)
	if file := os.Getenv("CPU_PROFILE"); file != "" {
		must(0, pprof.StartCPUProfile(must(os.Create(file))))
		defer pprof.StopCPUProfile()
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var calls atomic.Int64
	w := stepd.NewWorker(stepd.WorkerConfig{Concurrency: slots})
	task.Handle(w, func(context.Context, arguments) (stepd.None, error) {
		calls.Add(1)
		return stepd.None{}, nil
	})
	must(0, w.Start(ctx))
	if tasks == 0 {
		<-w.Stopped()
		return
	}

	client := must(stepd.NewClient(stepd.ClientConfig{}))
	goal, rate := 0, 0.0
	for _, count := range []int{tasks / 10, tasks} {
		began := time.Now()
		var all sync.WaitGroup
		for submitter := range submitters {
			all.Go(func() {
				for first := submitter * batch; first < count; first += submitters * batch {
					submit(ctx, client, first, min(first+batch, count))
				}
			})
		}
		all.Wait()
		for goal += count; int(calls.Load()) < goal || succeeded(ctx, client) < goal; {
			time.Sleep(10 * time.Millisecond)
		}
		rate = float64(count) / time.Since(began).Seconds()
	}
	must(0, w.Stop(ctx))
	fmt.Printf("%.0f\n", rate)
}

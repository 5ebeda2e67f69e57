// This worker's function runs a program of tests/guarantees. Its argument is the function's name.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"os/signal"
	"syscall"
	"time"

	"stepd.invalid/stepd"
)

type setting struct {
	URL      string      `json:"url"`
	Prefix   string      `json:"prefix"`
	PeriodMs float64     `json:"period_ms"`
	Instants []time.Time `json:"instants"`
}

type node struct {
	Do      string   `json:"do"`
	Name    string   `json:"name"`
	Key     string   `json:"key,omitzero"`
	Form    string   `json:"form,omitzero"`
	Number  int      `json:"number,omitzero"`
	Times   int      `json:"times,omitzero"`
	Periods *float64 `json:"periods"`
	Racers  []node   `json:"racers,omitzero"`
	Body    []node   `json:"body,omitzero"`
}

type program struct {
	Setting setting `json:"setting"`
	Body    []node  `json:"body"`
	Suffix  string  `json:"suffix"`
}

type object = map[string]any

var (
	request = stepd.NewStep[object, any]("http.request")
	run     = stepd.NewWorkflow[program, stepd.None](os.Args[1])
)

func main() {
	w := stepd.NewWorker(stepd.WorkerConfig{Concurrency: 100})
	run.Handle(w, stepd.NoOutput(func(flow *stepd.Flow, p program) error {
		return interpreter{flow, p.Setting}.block(p.Body, p.Suffix)
	}))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

type interpreter struct {
	flow *stepd.Flow
	setting
}

func (in interpreter) duration(n node) time.Duration {
	return time.Duration(math.Round(*n.Periods*in.PeriodMs)) * time.Millisecond
}

func (in interpreter) post(verb, name string) object {
	return object{"method": "POST", "url": in.URL + "/" + verb + "/" + name}
}

func (in interpreter) start(n node, suffix string, options ...stepd.OperationOption) stepd.Operation {
	switch n.Do {
	case "event":
		return in.flow.StartEvent(in.Prefix+"/"+n.Key, options...)
	case "instant":
		return in.flow.StartSleepUntil(in.Instants[n.Number])
	case "sleep":
		return in.flow.StartSleep(in.duration(n))
	}
	undo := stepd.CompensateWith(request.With(in.post("release", n.Name+suffix)))
	return request.Start(in.flow, in.post(n.Do, n.Name+suffix), undo)
}

func (in interpreter) block(body []node, suffix string) error {
	for _, n := range body {
		if err := in.statement(n, suffix); err != nil {
			return err
		}
	}
	return nil
}

func (in interpreter) statement(n node, suffix string) (err error) {
	switch n.Do {
	case "choice":
		return in.choice(n, suffix)
	case "loop":
		for index := 0; index < n.Times && err == nil; index++ {
			err = in.block(n.Body, fmt.Sprint(suffix, "-", index))
		}
		return err
	case "scope":
		_, err = run.Run(in.flow, program{in.setting, n.Body, suffix})
		failed, hasFailed := errors.AsType[*stepd.StepFailedError](err)
		if hasFailed && (failed.Code == "gave_up" || failed.Code == "http_409") {
			return nil
		}
		return err
	case "siblings":
		return in.flow.All(in.start(n, suffix), request.Start(in.flow, object{"url": in.URL + "/refuse"}))
	case "fail":
		return stepd.Refuse("gave_up", "the program gives up")
	}
	return in.flow.All(in.start(n, suffix))
}

func (in interpreter) choice(n node, suffix string) (err error) {
	var racers []stepd.Operation
	won := 0
	if n.Form == "wait" {
		racers = append(racers, in.start(n.Racers[0], suffix, stepd.Timeout(in.duration(n))))
	} else {
		for _, racer := range n.Racers {
			racers = append(racers, in.start(racer, suffix))
		}
		if won, err = in.flow.First(racers...); err != nil {
			return err
		}
	}
	report := object{"winner": n.Racers[won].Name, "output": nil}
	if wait, isEvent := racers[won].(*stepd.Future[stepd.Event]); isEvent {
		event, err := wait.Get()
		if errors.Is(err, stepd.ErrNoEvent) {
			report["winner"] = "timeout"
		} else if err != nil {
			return err
		} else {
			report["output"] = object{"id": event.ID}
		}
	}
	args := in.post("report", n.Name+suffix)
	args["json"] = report
	_, err = request.Run(in.flow, args)
	return err
}

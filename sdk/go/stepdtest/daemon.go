package stepdtest

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"stepd.invalid/stepd"
)

// A Daemon is a private stepd with an empty store.
type Daemon struct {
	// Endpoint is for the configuration of a worker or of another client.
	Endpoint stepd.Endpoint
	Client   *stepd.Client

	t   testing.TB
	log string

	skipping sync.Mutex // It keeps each answer with its request.
	skips    io.Writer
	skipped  chan string
}

// StartDaemon starts the program $STEPD_PROGRAM, or else "stepd", with this TOML configuration and
// any further flags, such as "--plugins". The daemon ends with the test, and shows its log if the test has failed.
func StartDaemon(t testing.TB, config string, flags ...string) *Daemon {
	t.Helper()
	must := func(err error, remedy string) {
		if t.Helper(); err != nil {
			t.Fatalf("cannot start stepd: %v%s", err, remedy)
		}
	}
	// The path of a Unix socket has at most 107 bytes, which t.TempDir may use up.
	folder, err := os.MkdirTemp("/tmp", "stepd-test-")
	must(err, "")
	t.Cleanup(func() { os.RemoveAll(folder) })
	d := &Daemon{t: t, skipped: make(chan string, 1), log: filepath.Join(folder, "stepd.log"),
		Endpoint: stepd.Endpoint{Server: "unix:" + folder + "/state/stepd.sock"}}
	must(os.WriteFile(folder+"/stepd.toml", []byte(config), 0o600), "")
	log, err := os.Create(d.log)
	must(err, "")

	program := exec.Command(cmp.Or(os.Getenv("STEPD_PROGRAM"), "stepd"), append([]string{"--state-dir",
		folder + "/state", "--config", folder + "/stepd.toml", "--listen", d.Endpoint.Server, "--skip-time"}, flags...)...)
	program.Stderr, program.SysProcAttr = log, endsWithParent()
	d.skips, err = program.StdinPipe()
	must(err, "")
	output, err := program.StdoutPipe()
	must(err, "")
	must(program.Start(), "; install it, or set STEPD_PROGRAM to its path")
	running, ended := context.WithCancel(context.Background())
	go func() {
		d.readOutput(output, log)
		program.Wait()
		log.Close()
		ended()
	}()
	t.Cleanup(func() {
		program.Process.Kill()
		if <-running.Done(); t.Failed() {
			t.Logf("the log of stepd:\n%s", d.Log())
		}
	})
	d.Client, err = stepd.NewClient(stepd.ClientConfig{Endpoint: d.Endpoint, Timeout: time.Minute})
	must(err, "")
	t.Cleanup(d.Client.Close)
	must(d.Client.Request(running, "GET", "/v1/health/ready", nil, nil), "")
	return d
}

// readOutput takes the answers to SkipTime out of what the daemon prints, until it ends.
func (d *Daemon) readOutput(output io.Reader, log io.Writer) {
	defer close(d.skipped)
	for lines := bufio.NewReader(output); ; {
		line, err := lines.ReadString('\n')
		text, answer, isAnswer := strings.Cut(line, "skip-time: ")
		if io.WriteString(log, text); isAnswer {
			d.skipped <- strings.TrimSpace(answer)
		} else if err != nil {
			return
		}
	}
}

// SkipTime lets the duration pass in the daemon, without waiting for it. Sleeps, timeouts of events,
// backoffs, delays and deadlines end in their order, and the work that each causes is done before the
// clock moves on. It returns when no call is running, so SkipTime(0) waits until all jobs are waiting.
//
// Start the workers first. A step's own code runs in real time, as do its timeout and time.Now.
// A schedule catches up afterwards, as if stepd had been down. The store must be SQLite, as by default.
// Each retry and each poll of an outbox is really made, so skip days only in a daemon without an outbox.
func (d *Daemon) SkipTime(duration time.Duration) {
	d.t.Helper()
	d.skipping.Lock()
	defer d.skipping.Unlock()
	fmt.Fprintf(d.skips, "%dus\n", duration.Microseconds())
	if answer := <-d.skipped; answer != "done" {
		d.t.Fatalf("cannot skip %v: %s", duration, cmp.Or(answer, "stepd has ended"))
	}
}

// Log returns the daemon's log so far.
func (d *Daemon) Log() string {
	text, _ := os.ReadFile(d.log)
	return string(text)
}

// StartWorker starts a worker that has [Daemon.Endpoint] in its configuration, and waits until it
// takes calls. The worker stops with the test.
func (d *Daemon) StartWorker(w *stepd.Worker) {
	d.t.Helper()
	if err := w.Start(context.Background()); err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() {
		if err := w.StopAndCancel(context.Background()); err != nil {
			d.t.Error(err)
		}
	})
	for late := time.After(time.Minute); !w.Health().Ready; {
		select {
		case <-w.Stopped():
			d.t.Fatal("the worker has stopped")
		case <-late:
			d.t.Fatal("the worker does not connect: give it the daemon's Endpoint")
		case <-time.After(5 * time.Millisecond):
		}
	}
}

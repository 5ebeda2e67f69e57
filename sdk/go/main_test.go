package stepd_test

import (
	"log"
	"os"
	"slices"
	"testing"

	"stepd.invalid/stepd/stepdtest"
)

// wholeRun stands in for a test while TestMain holds the daemon of the examples.
type wholeRun struct {
	testing.TB
	cleanups []func()
}

func (*wholeRun) Helper()                           {}
func (*wholeRun) Failed() bool                      { return false }
func (*wholeRun) Fatalf(format string, args ...any) { log.Fatalf(format, args...) }
func (r *wholeRun) Cleanup(cleanup func())          { r.cleanups = append(r.cleanups, cleanup) }

func TestMain(m *testing.M) {
	run := &wholeRun{}
	os.Setenv("STEPD_SERVER", stepdtest.StartDaemon(run, "").Endpoint.Server)
	m.Run()
	for _, cleanup := range slices.Backward(run.cleanups) {
		cleanup()
	}
}

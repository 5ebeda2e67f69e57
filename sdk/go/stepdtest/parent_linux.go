package stepdtest

import "syscall"

// endsWithParent leaves no daemon behind if the test panics or times out.
func endsWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

//go:build !linux

package stepdtest

import "syscall"

func endsWithParent() *syscall.SysProcAttr { return nil }

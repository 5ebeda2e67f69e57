//go:build !linux

package link

import "time"

var origin = time.Now()

func now() time.Duration { return time.Since(origin) }

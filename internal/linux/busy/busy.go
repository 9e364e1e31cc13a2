package busy

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

const (
	timeout  = 2 * time.Second
	interval = 5 * time.Millisecond
)

// Retry calls try until it returns something other than EBUSY, or until two seconds have passed. It returns the last result.
func Retry(try func() error) error {
	deadline := time.Now().Add(timeout)
	for {
		err := try()
		if !errors.Is(err, unix.EBUSY) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(interval)
	}
}

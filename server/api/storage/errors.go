package storage

import (
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

// ErrBadOptions matches errors about an invalid option, such as a resource version that is not a number, a continue token
// that no server issued, or a field selector that the kind does not support.
var ErrBadOptions = errors.New("bad options")

// badOptions is an ErrBadOptions with a message of its own.
type badOptions struct{ message string }

func (e *badOptions) Error() string { return e.message }

func (e *badOptions) Is(target error) bool { return target == ErrBadOptions }

func errBadOptions(format string, args ...any) error {
	return &badOptions{fmt.Sprintf(format, args...)}
}

// InvalidError means that options contradict each other.
type InvalidError struct{ Errs field.ErrorList }

func (e *InvalidError) Error() string { return e.Errs.ToAggregate().Error() }

// ExpiredError means that the requested history has been compacted, so the client must list again.
type ExpiredError struct {
	// Continue, if set, resumes the list where it stopped, but at the newest revision.
	Continue string
	message  string
}

func (e *ExpiredError) Error() string { return e.message }

// TooLargeError means that this server has not reached the requested revision yet.
type TooLargeError struct{ Want, Have uint64 }

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("Too large resource version: %d, current: %d", e.Want, e.Have)
}

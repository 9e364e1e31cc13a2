package problem

import (
	"errors"
	"fmt"
)

type reasonError struct {
	error
	reason Reason
}

func (e *reasonError) Unwrap() error { return e.error }

// Wrap attaches a reason to err. The result has the same text, and errors.Is and errors.As see through it, but it is not
// equal to err under ==. Wrap returns nil if err is nil.
func Wrap(reason Reason, err error) error {
	if err == nil {
		return nil
	}
	return &reasonError{error: err, reason: reason}
}

// Errorf is fmt.Errorf for an error that has a reason.
func Errorf(reason Reason, format string, args ...any) error {
	return Wrap(reason, fmt.Errorf(format, args...))
}

// aggregate is Kubernetes' list of errors, which errors.As does not look into.
type aggregate interface {
	error
	Errors() []error
}

// Of returns the first reason in err's tree, or "" if there is none.
func Of(err error) Reason {
	if found, ok := errors.AsType[*reasonError](err); ok {
		return found.reason
	}
	if list, ok := errors.AsType[aggregate](err); ok {
		for _, one := range list.Errors() {
			if reason := Of(one); reason != "" {
				return reason
			}
		}
	}
	return ""
}

type nextStepError struct {
	cause error
	next  string
}

func (e *nextStepError) Error() string { return e.cause.Error() + "; " + e.next }
func (e *nextStepError) Unwrap() error { return e.cause }

// WithNextStep returns an error that reads "cause; next". It is for callers in the same process that show the two parts
// separately. cause must not be nil.
func WithNextStep(cause error, next string) error { return &nextStepError{cause: cause, next: next} }

// SplitNextStep returns the parts that were given to WithNextStep. For any other error, it returns its text and no next step.
func SplitNextStep(err error) (cause, next string) {
	if found, ok := errors.AsType[*nextStepError](err); ok {
		return found.cause.Error(), found.next
	}
	return err.Error(), ""
}

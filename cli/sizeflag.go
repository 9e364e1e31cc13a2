//go:build linux

package cli

import (
	"errors"

	"k8s.io/apimachinery/pkg/api/resource"
)

// sizeFlag is a number of bytes, written as a Kubernetes quantity.
type sizeFlag int64

func (s *sizeFlag) Type() string { return "size" }

func (s *sizeFlag) String() string {
	return resource.NewQuantity(int64(*s), resource.BinarySI).String()
}

func (s *sizeFlag) Set(text string) error {
	const hint = "use 0, or a size such as 500Mi or 20Gi"
	q, err := resource.ParseQuantity(text)
	if err != nil {
		return errors.New(hint) // the parser's own message is little more than a regular expression
	}
	// A size below 1Ki, such as 20 or 500m, is almost certainly a missing or mistyped unit.
	tooSmall := !q.IsZero() && q.CmpInt64(1<<10) < 0
	tooLarge := q.CmpInt64(1<<60) > 0
	if tooSmall || tooLarge {
		return errors.New(hint)
	}
	*s = sizeFlag(q.Value())
	return nil
}

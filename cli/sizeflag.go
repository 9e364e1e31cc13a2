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
	// A parse error gets the same message as a size that is out of range, so it is checked with those below.
	q, err := resource.ParseQuantity(text)
	// A size below 1Ki, such as 20 or 500m, is almost certainly a missing or mistyped unit.
	tooSmall := !q.IsZero() && q.CmpInt64(1<<10) < 0
	tooLarge := q.CmpInt64(1<<60) > 0
	if err != nil || tooSmall || tooLarge {
		return errors.New("use 0, or a size such as 500Mi or 20Gi")
	}
	*s = sizeFlag(q.Value())
	return nil
}

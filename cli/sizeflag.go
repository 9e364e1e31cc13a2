//go:build linux

package cli

import (
	"errors"

	"k8s.io/apimachinery/pkg/api/resource"
)

// sizeFlag is a number of bytes, written as a quantity of Kubernetes.
type sizeFlag int64

func (s *sizeFlag) Type() string { return "size" }

func (s *sizeFlag) String() string {
	return resource.NewQuantity(int64(*s), resource.BinarySI).String()
}

func (s *sizeFlag) Set(text string) error {
	q, err := resource.ParseQuantity(text)
	if err != nil || !q.IsZero() && (q.CmpInt64(1<<10) < 0 || q.CmpInt64(1<<60) > 0) { // 20 and 500m are mistakes
		return errors.New("write 0, or a size such as 500Mi or 20Gi")
	}
	*s = sizeFlag(q.Value())
	return nil
}

package gateway

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// All kinds use these types of conditions. A true condition has its type as its reason.
const (
	accepted     = "Accepted"
	programmed   = "Programmed"
	resolvedRefs = "ResolvedRefs"
)

// problem is the reason and the message of a condition that reports a fault. nil means no fault.
type problem struct{ reason, message string }

func problemf[R ~string](reason R, format string, args ...any) *problem {
	return &problem{string(reason), fmt.Sprintf(format, args...)}
}

// conditions collects the conditions of one generation of an object.
type conditions struct {
	generation int64
	list       []metav1.Condition
}

func (c *conditions) add(kind string, holds bool, reason, message string) {
	status := metav1.ConditionFalse
	if holds {
		status = metav1.ConditionTrue
	}
	c.list = append(c.list, metav1.Condition{Type: kind, Status: status, Reason: reason, Message: message, ObservedGeneration: c.generation})
}

// addUnless adds a condition that is true if p is nil, and otherwise false with the reason and message of p.
func (c *conditions) addUnless(kind string, p *problem) {
	if p == nil {
		c.add(kind, true, kind, "")
	} else {
		c.add(kind, false, p.reason, p.message)
	}
}

// addIfProblem adds a true condition with the reason and message of p. It does nothing if p is nil.
func (c *conditions) addIfProblem(kind string, p *problem) {
	if p != nil {
		c.add(kind, true, p.reason, p.message)
	}
}

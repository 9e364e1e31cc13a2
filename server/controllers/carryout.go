package controllers

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
)

// Planned is the plan for a key.
type Planned struct {
	Key fsm.Key
	Plan
}

// CarryOut writes the changes of all plans in one batch, and calls failed for each change that fails. If the creation of
// an object is rejected and its plan has a Refused function, CarryOut calls it with a fresh view and carries out the
// resulting plan too. It returns all the changes that it attempted.
func CarryOut(ctx context.Context, w Writer, source string, view func() fsm.View, plans []Planned, failed func(fsm.Key, error)) []Change {
	var changes []Change
	for _, p := range plans {
		changes = append(changes, p.Changes...)
	}
	if len(changes) == 0 {
		return nil
	}
	errs := w.Write(ctx, source, changes)
	var followUps []Planned
	for _, p := range plans {
		planErrs := errs[:len(p.Changes)]
		errs = errs[len(p.Changes):]
		for _, err := range planErrs {
			if err != nil {
				failed(p.Key, err)
			}
		}
		if rejection := p.firstRejection(planErrs); rejection != nil && p.Refused != nil {
			followUps = append(followUps, Planned{p.Key, p.Refused(view(), rejection)})
		}
	}
	return append(changes, CarryOut(ctx, w, source, view, followUps, failed)...)
}

// firstRejection returns the first error with which admission or validation rejected an object that the plan creates.
// errs holds the result of each of the plan's changes.
func (p *Plan) firstRejection(errs []error) error {
	for i, ch := range p.Changes {
		var status apierrors.APIStatus
		if ch.Verb == Create && errors.As(errs[i], &status) {
			return errs[i]
		}
	}
	return nil
}

package admission

import (
	"context"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

// Operation is what a write does to its object.
type Operation string

// The operations.
const (
	Create Operation = "CREATE"
	Update Operation = "UPDATE"
	Delete Operation = "DELETE"
	// Connect opens a stream. Only webhooks and policies see it.
	Connect Operation = "CONNECT"
)

// Outcome says what became of an attempt to write.
type Outcome int

// The outcomes.
const (
	// Abandoned means that the write was never proposed, or has definitely been rejected.
	Abandoned Outcome = iota
	// Committed means that the store's current view includes the write.
	Committed
	// Unknown means that the write was proposed and may still be committed.
	Unknown
)

// Step is one admission step. A non-nil error rejects the write.
type Step func(ctx context.Context, a *Attributes) error

// Attributes describe one attempt to write one object.
type Attributes struct {
	User        auth.User
	Operation   Operation
	Kind        *kinds.Kind
	Namespace   string
	Name        string
	Subresource string
	DryRun      bool
	// Verb is the verb of the client's request, such as "patch". It is empty for control loops.
	Verb string
	// Object is the object to be stored, or nil for a deletion. A step may change it.
	Object fsm.Value
	// Old is the stored object, or nil for a creation. It is shared, so a step must never change it.
	Old fsm.Value
	// Body replaces Object and Old in a request that posts another type, such as an Eviction or the options of exec.
	// Only webhooks and policies see such an attempt.
	Body runtime.Object
	// Caller is nil for control loops.
	Caller Caller
	// View is the state that the attempt started from.
	View fsm.View
	// Term is the Raft term in which the attempt was admitted, if a step has asked for it. The log rejects the write if it
	// is proposed in a different term.
	Term uint64
	// Warnings are sent to the client along with the response.
	Warnings    []string
	Annotations Annotations
	// Mutated says that a webhook or policy has changed the object. CalledWebhook says that a webhook was called.
	Mutated, CalledWebhook bool

	// isTrial is set by TryPod, which also runs on followers.
	isTrial bool
	decided []func(Outcome)
}

// Caller is the client's request behind an attempt.
type Caller interface {
	// ReadOptions fills in the CreateOptions, UpdateOptions or DeleteOptions of the request.
	ReadOptions(into runtime.Object)
	// Waiting says that a webhook is slow, so the request should free its seat. Any goroutine may call it.
	Waiting()
}

// Forbid returns a Forbidden error for the attempt's object, with the given reason.
func (a *Attributes) Forbid(reason error) error {
	return apierrors.NewForbidden(a.Kind.GroupResource(), name(a), reason)
}

// Warn adds a warning for the client, unless the same text has been added already.
func (a *Attributes) Warn(text string) {
	if !slices.Contains(a.Warnings, text) {
		a.Warnings = append(a.Warnings, text)
	}
}

// OnDecided registers f to be called once the attempt's outcome is known, or known to stay unknown.
func (a *Attributes) OnDecided(f func(Outcome)) { a.decided = append(a.decided, f) }

// Decide calls the functions registered with OnDecided in reverse order, and then forgets them. The API calls it.
func (a *Attributes) Decide(o Outcome) {
	for i := len(a.decided) - 1; i >= 0; i-- {
		a.decided[i](o)
	}
	a.decided = nil
}

// Run runs the steps in order, and stops at the first error.
func Run(ctx context.Context, steps []Step, a *Attributes) error {
	for _, step := range steps {
		if err := step(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

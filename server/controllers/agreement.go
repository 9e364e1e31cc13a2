package controllers

import "sync"

// Support says whether the servers know a feature.
type Support int

// The values of Support.
const (
	Undecided   Support = iota // a server does not answer, and the others know the feature
	AllKnow                    // every server answers and knows the feature
	OlderServer                // a server does not know the feature
)

// Agreement holds what the leader has last heard about the support for one feature. It serves for one term, and is safe for
// concurrent use.
type Agreement struct {
	mu      sync.Mutex
	support Support
	changed chan struct{}
}

// NewAgreement returns an Agreement that is undecided.
func NewAgreement() *Agreement { return &Agreement{changed: make(chan struct{})} }

// Set records the servers' answers. A server that stops answering changes nothing.
func (a *Agreement) Set(support Support) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if support != Undecided && support != a.support {
		close(a.changed)
		a.support = support
		a.changed = make(chan struct{})
	}
}

// Support returns the last decided value, or Undecided if there has been none in this term.
func (a *Agreement) Support() Support {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.support
}

// Changed returns a channel that is closed at the next change. It fits Controller.Wake.
func (a *Agreement) Changed() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.changed
}

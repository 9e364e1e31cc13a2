package kinds

import (
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/warnings"
)

// warn adapts a function of package warnings for use as Kind.Warnings.
func warn[T fsm.Value](examine func(*warnings.List, T)) func(fsm.Value) []string {
	return func(obj fsm.Value) []string {
		var l warnings.List
		examine(&l, obj.(T))
		return l
	}
}

// storedOnly returns a Kind.Warnings that always gives one warning, for a kind that Holt stores but does not act on.
func storedOnly(text string) func(fsm.Value) []string {
	return func(fsm.Value) []string { return []string{text} }
}

//go:build seededbugs

package seededbugs

import "fmt"

// enabled is the bug that this process has. Enable sets it before anything that could ask.
var enabled Bug

// On reports whether this process has the bug.
func On(b Bug) bool {
	return enabled == b || enabled == LibraryAlone && NoCommitClamp <= b && b <= OldLogKept
}

// Enable turns on one bug for the rest of this process. An empty name means no bug.
func Enable(name string) error {
	if name == "" {
		return nil
	}
	if bug, ok := Fencing[name]; ok {
		enabled = bug
		return nil
	}
	for _, known := range All {
		if known.Name == name {
			enabled = known.Bug
			return nil
		}
	}
	return fmt.Errorf("there is no bug %q", name)
}

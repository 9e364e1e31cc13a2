package compat

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodesupport"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

const (
	// OldestRelease is the oldest release that can run in the same cluster as this build.
	OldestRelease = "v0.4.0"
	// Advice says how to get from a release before OldestRelease to this build, for one machine and for a whole cluster.
	Advice = "if the other machines are newer, restart it with their binary; otherwise upgrade to " + OldestRelease + " first, " +
		"with the holt command of that release, or stop everything, replace the binaries and start again"
	// DowngradeAdvice is the next step if the binary that is to be installed is too old.
	DowngradeAdvice = "a cluster can go back only as far as " + OldestRelease + ", so pass that release or a later one"

	// requiredFeature is a feature that OldestRelease has, and that no earlier release has.
	requiredFeature = "sleep"
)

// ErrTooOld matches the errors of this package.
var ErrTooOld = errors.New("older than " + OldestRelease)

// TooOld returns the error for a program that predates OldestRelease. program is the subject of the sentence.
func TooOld(program string) error {
	return fmt.Errorf("%s is %w: %s", program, ErrTooOld, Advice)
}

// CheckDowngrade checks a binary that is to be installed by the features that it reports.
func CheckDowngrade(binary string, features []string) error {
	if !slices.Contains(features, requiredFeature) {
		return fmt.Errorf("%s is %w: %s", binary, ErrTooOld, DowngradeAdvice)
	}
	return nil
}

// CheckFeatures checks a server, or the binary that a machine is running, by the features that it reports.
func CheckFeatures[Feature ~string](program string, features []Feature) error {
	if !slices.Contains(features, requiredFeature) {
		return TooOld(program)
	}
	return nil
}

// CheckAgent checks a running agent by its Node. A virtual node has no agent, so it passes.
func CheckAgent(node *corev1.Node) error {
	if nodesupport.Lacks(node, appsleep.SupportAnnotation) {
		return TooOld("the agent of node " + node.Name)
	}
	return nil
}

package controllers

import (
	"fmt"
	"hash/fnv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
)

// ChildName appends the suffix to an owner's name. As in Kubernetes, the owner's name is cut if the result would be too
// long for an object's name. The suffix starts with its separator.
func ChildName(owner, suffix string) string {
	return CutName(owner, validation.DNS1123SubdomainMaxLength-len(suffix)) + suffix
}

// CutName shortens a name to at most limit bytes. A shortened name ends in a letter or digit, so any separator may follow.
func CutName(name string, limit int) string {
	if len(name) <= limit {
		return name
	}
	return strings.TrimRight(name[:limit], ".-")
}

// Name returns the name of the Event object about obj. It ends in a hash of the source and the content, so a repeated
// event raises the count of the stored one.
func (e Event) Name(source string, obj fsm.Value) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s\x00%s\x00%s\x00%s\x00%s", source, obj.GetUID(), e.Type, e.Reason, e.Message)
	suffix := fmt.Sprintf(".%016x", h.Sum64())
	if name := ChildName(obj.GetName(), suffix); len(validation.IsDNS1123Subdomain(name)) == 0 {
		return name
	}
	return "event" + suffix // Roles and PodDisruptionBudgets allow names that are invalid for an Event
}

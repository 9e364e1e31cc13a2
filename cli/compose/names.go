package compose

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// label turns a name into a DNS label. PVCs get their names from it, so its results must never change: a project would
// get new, empty volumes.
func label(name string) string {
	out := strings.Trim(strings.Map(func(c rune) rune {
		if ('a' <= c && c <= 'z') || ('0' <= c && c <= '9') {
			return c
		}
		return '-'
	}, strings.ToLower(name)), "-")
	if out == "" {
		return "x" + hash(nil, name)
	}
	return shorten(out, validation.DNS1123LabelMaxLength)
}

// join appends a suffix to a label, and returns a label.
func join(name, suffix string) string {
	return shorten(name, validation.DNS1123LabelMaxLength-len(suffix)-1) + "-" + suffix
}

// shorten replaces the end of a long name by a hash, so that different names stay different.
func shorten(name string, limit int) string {
	if len(name) <= limit {
		return name
	}
	sum := hash(nil, name)
	return name[:limit-len(sum)] + sum
}

// dataKey turns the name of a file or a variable into a key of a ConfigMap or a Secret.
func dataKey(name string) string {
	if len(validation.IsConfigMapKey(name)) == 0 {
		return name
	}
	return join(label(name), hash(nil, name))
}

package compose

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Secrets and Jobs are named after a hash of their content, and keep those names in a copy of their namespace. This file gives the
// same names to a deploy into the copy, which would otherwise replace every pod and run every migration again.

// ReferencesInCopy returns the texts that a copy of a namespace changes in its objects, as pairs for strings.NewReplacer.
func ReferencesInCopy(from, to string) []string {
	return []string{"holt.local/" + from + "/", "holt.local/" + to + "/", "." + from + ".svc", "." + to + ".svc"}
}

// asInOrigin undoes those changes. It swaps the two namespaces, so that different texts stay different.
func (p *Project) asInOrigin(text []byte) []byte {
	if p.Origin == "" || !utf8.Valid(text) {
		return text
	}
	pairs := slices.Concat(ReferencesInCopy(p.Namespace, p.Origin), ReferencesInCopy(p.Origin, p.Namespace))
	return []byte(strings.NewReplacer(pairs...).Replace(string(text)))
}

// hashSpec returns the hash of a pod template or of a Job's spec.
func (p *Project) hashSpec(spec any) string {
	encoded, _ := json.Marshal(spec) // API types always encode
	return hash(nil, json.RawMessage(p.asInOrigin(encoded)))
}

func (p *Project) secretName(prefix string, data map[string][]byte) string {
	original := maps.Clone(data)
	for name, value := range data {
		original[name] = p.asInOrigin(value)
	}
	return join(prefix, hash(p.Key, []any{cmp.Or(p.Origin, p.Namespace), prefix, original}))
}

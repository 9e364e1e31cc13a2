package explain

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
)

// keyOf returns the key of the object that a request asks about.
func keyOf(query url.Values, registry *kinds.Registry) (key fsm.Key, err error) {
	resource, namespaced, err := resourceNamed(query.Get("kind"), registry)
	if err != nil {
		return key, err
	}
	key = fsm.Key{Resource: resource, Name: query.Get("name")}
	if namespaced {
		key.Namespace = query.Get("namespace")
	}
	lacksNamespace := namespaced && key.Namespace == ""
	if key.Name == "" || lacksNamespace || strings.ContainsAny(key.Namespace+key.Name, "/\x00") {
		return key, errors.New("the namespace or name parameter is missing or invalid")
	}
	return key, nil
}

// resourceNamed looks up one of holtapi.DiagnosedKinds or a custom resource by any of the spellings that kubectl accepts.
func resourceNamed(word string, registry *kinds.Registry) (resource string, namespaced bool, err error) {
	if kind, ok := holtapi.DiagnosedKindNamed(word); ok {
		return kind.Resource, kind.Namespaced(), nil
	}
	name, group, qualified := strings.Cut(strings.ToLower(word), ".")
	var matches []string
	for _, k := range registry.Custom().All() {
		spellings := append([]string{k.Resource, k.Singular, strings.ToLower(k.GVK.Kind)}, k.ShortNames...)
		if slices.Contains(spellings, name) && (!qualified || group == k.GVK.Group) {
			resource = k.Key("", "").Resource
			namespaced = k.Namespaced
			matches = append(matches, kinds.PublicName(resource))
		}
	}
	slices.Sort(matches)
	matches = slices.Compact(matches)
	switch len(matches) {
	case 0:
		return "", false, fmt.Errorf("%q is not a supported kind or a custom resource; see holt why --help for the kinds, or use kubectl describe", word)
	case 1:
		return resource, namespaced, nil
	}
	return "", false, fmt.Errorf("%q is ambiguous; write one of %s", word, strings.Join(matches, ", "))
}

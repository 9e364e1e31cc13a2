package fsm

import (
	"iter"
	"strings"
)

// familySeparator ends the name of a family. No group resource contains it.
const familySeparator = ':'

// Family returns the name under which a resource is registered: "custom:" for "custom:widgets.example.com", and the
// resource itself if it has no colon. One Resource describes all members of a family, so they need no registration.
// View.List, Store.Watch and Store.WaitChange take a family's name for all its members together.
func Family(resource string) string {
	if i := strings.IndexByte(resource, familySeparator); i >= 0 {
		return resource[:i+1]
	}
	return resource
}

func isFamily(resource string) bool {
	return resource != "" && resource[len(resource)-1] == familySeparator
}

// listFamily yields the objects of all resources in a family, one resource after another.
func (v View) listFamily(family, namespace string) iter.Seq[*Object] {
	return func(yield func(*Object) bool) {
		from := family
		for {
			first, ok := firstOf(v.s.objects.From([]byte(from)))
			if !ok || Family(first.Resource) != family {
				return
			}
			for o := range v.s.objects.WithPrefix(listPrefix(first.Resource, namespace)) {
				if !yield(o) {
					return
				}
			}
			from = first.Resource + "\x01" // sorts after all keys of this resource
		}
	}
}

func firstOf(objects iter.Seq[*Object]) (*Object, bool) {
	for o := range objects {
		return o, true
	}
	return nil, false
}

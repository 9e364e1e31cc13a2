package rights

import (
	"context"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

// May reports whether the user may use the verb on the key. A key without a name stands for the collection.
// The resource may end with a subresource, as in pods/log.
type May func(verb string, key fsm.Key) bool

// List reports whether the user may list a resource in a namespace, or in all namespaces if that is empty.
func (may May) List(resource, namespace string) bool {
	return may("list", fsm.Key{Resource: resource, Namespace: namespace})
}

// Of returns a May that asks the authorizer once for each question. Only one goroutine may use it.
func Of(ctx context.Context, authz auth.Rules, user auth.User) May {
	type question struct {
		verb string
		key  fsm.Key
	}
	answers := map[question]bool{}
	return func(verb string, key fsm.Key) bool {
		allowed, asked := answers[question{verb, key}]
		if !asked {
			resource, subresource, _ := strings.Cut(strings.TrimPrefix(key.Resource, kinds.CustomObjects), "/")
			r := schema.ParseGroupResource(resource)
			allowed, _ = authz.Authorize(ctx, auth.Attributes{
				User:            user,
				ResourceRequest: true,
				Verb:            verb,
				Group:           r.Group,
				Version:         "v1",
				Resource:        r.Resource,
				Subresource:     subresource,
				Namespace:       key.Namespace,
				Name:            key.Name,
			})
			answers[question{verb, key}] = allowed
		}
		return allowed
	}
}

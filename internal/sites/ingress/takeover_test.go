package ingress_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/sites/ingress"
)

func TestCheckTakeover(t *testing.T) {
	type claims = []ingress.Claim
	claim := func(namespace string, second int64, host, shared string) ingress.Claim {
		return ingress.Claim{Host: host, Kind: "Ingress", Namespace: namespace, Name: "web", Since: time.Unix(second, 0), Shared: shared}
	}
	deep := func(c ingress.Claim) ingress.Claim {
		c.AnyDepth = true
		return c
	}
	shop := claim("owner", 5, "shop.a.test", "")
	wildcard := claim("owner", 5, "*.a.test", "")
	for _, c := range []struct {
		name                 string
		stay, removed, added claims
		taken                string
	}{
		{"the same host", claims{shop}, nil, claims{claim("tenant", 1, "shop.a.test", "")}, "shop.a.test"},
		{"the same host, shared back", claims{shop}, nil, claims{claim("tenant", 1, "shop.a.test", "*")}, "shop.a.test"},
		{"a wildcard above it", claims{shop}, nil, claims{claim("tenant", 1, "*.a.test", "")}, "shop.a.test"},
		{"a wildcard that is shared back", claims{shop}, nil, claims{claim("tenant", 1, "*.a.test", "*")}, "shop.a.test"},
		{"a wildcard that revives a later claim", claims{shop, claim("tenant", 9, "shop.a.test", "")}, nil,
			claims{claim("tenant", 1, "*.a.test", "")}, "shop.a.test"},
		{"a Gateway's wildcard far above it", claims{shop}, nil, claims{deep(claim("tenant", 1, "*.test", ""))}, "shop.a.test"},
		{"a host below a wildcard", claims{wildcard}, nil, claims{claim("tenant", 1, "shop.a.test", "")}, "shop.a.test"},
		{"a host that a later object wants already", claims{shop, claim("tenant", 9, "shop.a.test", "")}, nil,
			claims{claim("tenant", 1, "shop.a.test", "")}, "shop.a.test"},

		{"a later claim", claims{shop}, nil, claims{claim("tenant", 9, "shop.a.test", "")}, ""},
		{"a later wildcard", claims{shop}, nil, claims{claim("tenant", 9, "*.a.test", "")}, ""},
		{"an Ingress's wildcard far above it", claims{shop}, nil, claims{claim("tenant", 1, "*.test", "")}, ""},
		{"a host below a shared wildcard", claims{claim("owner", 5, "*.a.test", "tenant")}, nil, claims{claim("tenant", 1, "shop.a.test", "")}, ""},
		{"a free host beside a shared wildcard", claims{shop, claim("tenant", 1, "*.a.test", "owner")}, nil,
			claims{claim("tenant", 1, "b.test", "owner")}, ""},
		{"the end of sharing", claims{shop}, claims{claim("tenant", 1, "*.a.test", "owner")}, claims{claim("tenant", 1, "*.a.test", "")}, ""},
		{"a host is given up", claims{shop}, claims{claim("tenant", 1, "shop.a.test", "")}, nil, ""},
		{"a route moves to another namespace's Gateway", nil, claims{shop}, claims{claim("edge", 5, "shop.a.test", "")}, ""},
		{"a route takes the writer's own host", claims{claim("tenant", 5, "shop.a.test", "")}, nil, claims{claim("edge", 1, "shop.a.test", "")}, ""},
	} {
		err := ingress.CheckTakeover("tenant", slices.Concat(c.stay, c.removed), slices.Concat(c.stay, c.added))
		if (err == nil) != (c.taken == "") || err != nil && !strings.Contains(err.Error(), c.taken+" from the Ingress owner/web") {
			t.Errorf("%s: got %v, want the taken host %q", c.name, err, c.taken)
		}
	}
}

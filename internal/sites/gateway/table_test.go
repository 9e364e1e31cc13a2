package gateway

import (
	"slices"
	"testing"

	"github.com/holt-project/holt/internal/sites/routing"
)

func TestUnmatchedPathsOfAHostStayWithItsGateway(t *testing.T) {
	group := func(namespace string, names ...string) []routing.Listener {
		l := routing.Listener{Port: 80, Protocol: routing.HTTP}
		for _, name := range names {
			l.Hosts = append(l.Hosts, routing.Host{Name: name, Rules: []*routing.Rule{{Source: routing.Source{Namespace: namespace}}}})
		}
		return []routing.Listener{l}
	}
	for _, wider := range []string{"", "*.example.com"} {
		merged := merge([][]routing.Listener{group("shop", "", "shop.example.com"), group("other", wider)})
		index := listenerIndex{}
		index.add(merged)
		var tried []string
		for _, l := range merged {
			if l.Hostname == index.find(80, "shop.example.com").Hostname {
				for _, h := range l.Hosts {
					tried = append(tried, h.Rules[0].Source.Namespace)
				}
			}
		}
		if !slices.Equal(tried, []string{"shop", "shop"}) {
			t.Errorf("beside the host %q, a request tries rules of %v", wider, tried)
		}
	}
}

package serverlist

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A user with the right to write endpoints must not be able to end all agents of the cluster.
func TestServersAreReadFromWhatTheAPIAdmits(t *testing.T) {
	number := int32(6443)
	slice := func(namespace string, ports ...discoveryv1.EndpointPort) *discoveryv1.EndpointSlice {
		return &discoveryv1.EndpointSlice{Ports: ports, Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"10.0.0.1"}}},
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Labels: map[string]string{discoveryv1.LabelServiceName: "kubernetes"}}}
	}
	got := serverURLs([]*discoveryv1.EndpointSlice{slice(corev1.NamespaceDefault), slice(corev1.NamespaceDefault, discoveryv1.EndpointPort{}),
		slice(corev1.NamespaceDefault, discoveryv1.EndpointPort{Port: &number}), slice("other", discoveryv1.EndpointPort{Port: &number})})
	if !slices.Equal(got, []string{"https://10.0.0.1:6443"}) {
		t.Errorf("servers %q", got)
	}
}

// members is a gossip pool with servers at fixed hosts.
type members []string

func (m members) Hosts(string) []string    { return m }
func (m members) Changed() <-chan struct{} { return nil }

func TestTheClientKnowsAllServersAndOnlyLiveOnesAreStored(t *testing.T) {
	const (
		local   = "https://10.0.0.1:6443"
		removed = "https://10.0.0.2:6443"
		joined  = "https://10.0.0.3:6443"
	)
	const (
		gossiped = "https://10.0.0.4:6443"
		listed   = "https://10.0.0.5:6443"
	)
	synctest.Test(t, func(t *testing.T) {
		var endpoints []*discoveryv1.EndpointSlice
		var used []string
		var saved [][]string
		changed := make(chan struct{})
		go Follow(t.Context(), Config{NodeIP: netip.MustParseAddr("10.0.0.1"),
			Stored: []string{local, removed}, Join: []string{joined, local},
			Endpoints: func() []*discoveryv1.EndpointSlice { return endpoints }, EndpointsChanged: changed, Gossip: members{"10.0.0.4"},
			Use: func(urls []string) { used = urls },
			Save: func(urls []string) error {
				saved = append(saved, urls)
				return nil
			},
		}, slog.New(slog.DiscardHandler))
		synctest.Wait()
		if !slices.Equal(used, []string{gossiped, local, removed, joined}) || saved != nil {
			t.Errorf("without endpoints: used %q, saved %q", used, saved)
		}
		endpoints = []*discoveryv1.EndpointSlice{{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Labels: map[string]string{discoveryv1.LabelServiceName: "kubernetes"}},
			Ports:      []discoveryv1.EndpointPort{{Port: new(int32(6443))}},
			Endpoints:  []discoveryv1.Endpoint{{Addresses: []string{"10.0.0.5"}}}}}
		changed <- struct{}{}
		changed <- struct{}{}
		synctest.Wait()
		if !slices.Equal(used, []string{listed, gossiped, local, removed, joined}) {
			t.Errorf("used %q", used)
		}
		if len(saved) != 1 || !slices.Equal(saved[0], []string{listed, local}) {
			t.Errorf("saved %q, want the listed and the local server, once", saved)
		}
	})
}

func TestNodesSpreadOverTheServersAlsoWhenOneFails(t *testing.T) {
	urls := []string{"https://10.0.0.1:6443", "https://10.0.0.2:6443", "https://10.0.0.3:6443"}
	pairs := map[[2]string]int{}
	for i := range 3000 {
		order := Order(fmt.Sprint("node-", i), netip.MustParseAddr("10.0.1.1"), urls)
		pairs[[2]string(order)]++
		if first := Order(fmt.Sprint("node-", i), netip.MustParseAddr("10.0.0.2"), urls)[0]; first != urls[1] {
			t.Fatalf("an agent beside a server prefers %s", first)
		}
	}
	for pair, n := range pairs {
		if n < 400 || n > 600 {
			t.Errorf("%d of 3000 nodes use %s and then %s, want about 500", n, pair[0], pair[1])
		}
	}
}

func TestTheClientReturnsWithin90Seconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		returned := make(chan struct{}, 10)
		go Follow(t.Context(), Config{Endpoints: func() []*discoveryv1.EndpointSlice { return nil }, Gossip: members{},
			Use: func([]string) {}, Return: func(context.Context) { returned <- struct{}{} }}, slog.New(slog.DiscardHandler))
		time.Sleep(90 * time.Second)
		if n := len(returned); n < 1 || n > 3 {
			t.Errorf("%d attempts to return", n)
		}
	})
}

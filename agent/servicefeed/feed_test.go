package servicefeed

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// delivered lets the feed's batch delay pass in virtual time, and returns the entries that a follower has got since the last call.
func delivered(calls <-chan []Entry) (entries []Entry) {
	time.Sleep(time.Second)
	for len(calls) > 0 {
		entries = append(entries, <-calls...)
	}
	return entries
}

func TestFollowersGetWhatChanged(t *testing.T) {
	service := func(name string) *corev1.Service { return &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name}} }
	slice := func(name, service string) *discoveryv1.EndpointSlice {
		return &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{discoveryv1.LabelServiceName: service}}}
	}
	synctest.Test(t, func(t *testing.T) {
		synced := make(chan struct{})
		calls := make(chan []Entry, 10)
		f := New(synced)
		go f.Follow(t.Context(), func(changed []Entry) { calls <- changed })
		expect := func(want ...string) {
			t.Helper()
			var got []string
			for _, e := range delivered(calls) {
				got = append(got, fmt.Sprintf("%s %t %d", e.Name.Name, e.Service != nil, len(e.Slices)))
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		f.SetService(nil, service("a"))
		f.SetService(nil, service("b"))
		f.SetSlice(nil, slice("1", "a"))
		f.SetSlice(nil, slice("2", ""))
		expect()
		close(synced)
		expect("a true 1", "b true 0")
		f.SetSlice(slice("1", "a"), slice("1", "a"))
		expect("a true 1")
		f.SetSlice(slice("1", "a"), slice("1", "b"))
		expect("a true 0", "b true 1")
		f.SetService(service("b"), nil)
		expect("b false 1")
		f.SetSlice(slice("1", "b"), nil)
		expect("b false 0")
		if len(f.entries) != 1 {
			t.Errorf("entries are left: %v", f.entries)
		}
	})
}

func TestDetoursFollowTheNodes(t *testing.T) {
	node := func(name, subnet string) *corev1.Node {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.NodeSpec{PodCIDR: subnet}}
		n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.168.1.10"}}
		return n
	}
	slice := &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{Name: "1", Labels: map[string]string{discoveryv1.LabelServiceName: "a"}},
		Endpoints: []discoveryv1.Endpoint{
			{Addresses: []string{"192.168.1.10"}, NodeName: new("home1")},
			{Addresses: []string{"192.168.1.10"}, NodeName: new("home2")},
			{Addresses: []string{"10.42.1.7"}, NodeName: new("home1")},
			{Addresses: []string{"192.168.1.10"}}, // a device in the local network
		},
	}
	synctest.Test(t, func(t *testing.T) {
		f := New()
		f.SetSlice(nil, slice)
		f.SetDetour(nil, node("home1", "10.42.1.0/24"))
		calls := make(chan []Entry, 10)
		go f.Follow(t.Context(), func(changed []Entry) { calls <- changed })
		expect := func(want ...string) {
			t.Helper()
			var got []string
			for _, entry := range delivered(calls) {
				for _, e := range slice.Endpoints {
					got = append(got, entry.Detours.Resolve(&e, netip.MustParseAddr(e.Addresses[0])).String())
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		expect("10.42.1.0", "192.168.1.10", "10.42.1.7", "192.168.1.10")
		f.SetDetour(nil, node("home2", "10.42.2.0/24"))
		expect("10.42.1.0", "10.42.2.0", "10.42.1.7", "192.168.1.10")
		f.SetDetour(node("home2", "10.42.2.0/24"), node("home2", "10.42.2.0/24"))
		f.SetDetour(nil, node("home3", "10.42.3.0/24"))
		expect()
		f.SetDetour(node("home1", "10.42.1.0/24"), nil)
		expect("192.168.1.10", "10.42.2.0", "10.42.1.7", "192.168.1.10")
	})
}

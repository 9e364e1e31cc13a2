package servicefeed

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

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
			time.Sleep(time.Second)
			var got []string
			for len(calls) > 0 {
				for _, e := range <-calls {
					got = append(got, fmt.Sprintf("%s %t %d", e.Name.Name, e.Service != nil, len(e.Slices)))
				}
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

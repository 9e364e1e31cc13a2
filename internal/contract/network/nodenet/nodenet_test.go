package nodenet_test

import (
	"maps"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
)

func TestAnInvalidSettingDoesNotTurnEncryptionOff(t *testing.T) {
	for _, data := range []map[string]string{nil, {"encryption": "off"}, {"encryption": "never", "encrypt": "always"}} {
		if setting, err := nodenet.ParseSetting(data); err == nil || setting != nodenet.EncryptAuto {
			t.Errorf("%v gives %q and %v", data, setting, err)
		}
	}
	if setting, err := nodenet.ParseSetting(map[string]string{"encryption": "never\r\n"}); err != nil || setting != nodenet.EncryptNever {
		t.Errorf("a value from a file gives %q and %v", setting, err)
	}
}

func TestCovers(t *testing.T) {
	private := netip.MustParseAddr("10.0.0.1")
	public := netip.MustParseAddr("198.51.100.1")
	for setting, want := range map[nodenet.Encryption][3]bool{"": {}, "never": {}, "auto": {false, true, true}, "always": {true, true, true}} {
		got := [3]bool{setting.Covers(private, private.Next()), setting.Covers(private, public), setting.Covers(public, private)}
		if got != want {
			t.Errorf("%q covers %v, want %v", setting, got, want)
		}
	}
}

func TestPublishedAddrs(t *testing.T) {
	for _, c := range []struct{ outside, internal, external, want string }{
		{"", "10.0.0.1", "", "10.0.0.1,2001:db8::1"},
		{"", "10.0.0.1", "198.51.100.1", "198.51.100.1,2001:db8::1"},
		{"true", "192.168.1.10", "", "2001:db8::1"},
		{"true", "198.51.100.2", "nonsense", "198.51.100.2,2001:db8::1"},
	} {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{nodenet.OutsideAnnotation: c.outside}}}
		node.Status.Addresses = []corev1.NodeAddress{
			{Type: corev1.NodeInternalIP, Address: c.internal},
			{Type: corev1.NodeInternalIP, Address: "2001:db8::1"},
			{Type: corev1.NodeExternalIP, Address: c.external},
		}
		if got := nodenet.PublishedAddrs(node).String(); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func apiSlice(namespace, servers string) *discoveryv1.EndpointSlice {
	return &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "kubernetes", Annotations: map[string]string{nodenet.ServersAnnotation: servers}},
		Endpoints:  []discoveryv1.Endpoint{{Addresses: []string{"10.0.0.1"}}, {Addresses: []string{"10.0.0.2"}}},
	}
}

func TestOnlyTheAPIsSliceIsRewritten(t *testing.T) {
	for namespace, want := range map[string]string{"default": "198.51.100.1", "shop": "10.0.0.1"} {
		cached := apiSlice(namespace, "10.0.0.1=198.51.100.1,10.0.0.2=")
		seen := nodenet.SeenFromOutside(cached).Endpoints
		if seen[0].Addresses[0] != want || seen[1].Addresses[0] != "10.0.0.2" || cached.Endpoints[0].Addresses[0] != "10.0.0.1" {
			t.Errorf("in %s: got %v from %v", namespace, seen, cached.Endpoints)
		}
	}
}

func FuzzExternalServers(f *testing.F) {
	f.Add("10.0.0.1=198.51.100.1,fd00::1=2001:db8::1,x")
	f.Fuzz(func(t *testing.T, text string) {
		servers := nodenet.ExternalServersOf(apiSlice("default", text))
		if again := nodenet.ExternalServersOf(apiSlice("default", servers.String())); !maps.Equal(servers, again) {
			t.Errorf("%v is read back as %v", servers, again)
		}
	})
}

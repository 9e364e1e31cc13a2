package api_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/testkit"
)

func TestPodPeersShowOnlyWhatPoliciesNeed(t *testing.T) {
	const (
		peers = "/apis/internal.holt.dev/v1/podpeers"
		pods  = "/api/v1/namespaces/default/pods"
	)
	c := newCluster(t)
	var list metav1.List
	c.must("GET", peers, "", 200).decode(t, &list)
	res, err := http.DefaultClient.Do(c.request("GET", peers+"?watch=1&resourceVersion="+list.ResourceVersion, ""))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	patch := func(path, body string) {
		c.must("PATCH", pods+path, body, 200, "Content-Type", "application/merge-patch+json")
	}
	for _, name := range []string{"host", "job", "web"} {
		c.must("POST", pods, fmt.Sprintf(`{"apiVersion":"v1","kind":"Pod","metadata":{"name":%q,"annotations":{"a":"hidden"}},
			"spec":{"hostNetwork":%t,"containers":[{"name":"hidden","image":"hidden","env":[{"name":"A","value":"hidden"}],
			"ports":[{"name":"http","containerPort":80}]}]}}`, name, name == "host"), 201)
		patch("/"+name+"/status", `{"status":{"podIP":"10.42.0.1","podIPs":[{"ip":"10.42.0.1"},{"ip":"fd00::1"}]}}`)
	}
	patch("/web/status", `{"status":{"phase":"Running"}}`)
	patch("/job/status", `{"status":{"phase":"Succeeded"}}`)
	patch("/web", `{"metadata":{"labels":{"app":"web"}}}`)

	const web = `"labels":{"app":"web"}},"addrs":["10.42.0.1","fd00::1"],"ports":[{"name":"http","protocol":"TCP","number":80}]}`
	c.must("GET", peers+"?fieldSelector=spec.serviceAccountName=guess", "", 200).decode(t, &list)
	if len(list.Items) != 1 || !strings.HasSuffix(string(list.Items[0].Raw), web) || strings.Contains(string(list.Items[0].Raw), "hidden") {
		t.Errorf("listed %+v", list.Items)
	}
	c.must("DELETE", pods+"/web?gracePeriodSeconds=0", "", 200)

	lines := bufio.NewScanner(res.Body)
	for _, want := range [][2]string{{"ADDED", "job"}, {"ADDED", "web"}, {"DELETED", "job"}, {"MODIFIED", web}, {"DELETED", "web"}} {
		for lines.Scan() && strings.Contains(lines.Text(), "BOOKMARK") {
		}
		if got := lines.Text(); !strings.Contains(got, want[0]) || !strings.Contains(got, want[1]) || strings.Contains(got, "hidden") {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	c.must("GET", peers+"/web", "", 405)
	c.must("DELETE", peers, "", 405)
}

func TestNodePeersLeaveOutWhatOtherNodesDoNotNeed(t *testing.T) {
	const (
		nodes = "/api/v1/nodes"
		peers = "/api/v1/nodes?view=peer"
	)
	c := newCluster(t)
	var list corev1.NodeList
	c.must("GET", peers, "", 200).decode(t, &list)
	res, err := http.DefaultClient.Do(c.request("GET", peers+"&watch=1&resourceVersion="+list.ResourceVersion, ""))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	c.must("POST", nodes, `{"apiVersion":"v1","kind":"Node","metadata":{"name":"a","annotations":{"a":"hidden"}}}`, 201)
	var want []string
	for _, step := range []struct {
		path, patch string
		sent        bool
	}{
		{"/status", `{"status":{"conditions":[{"type":"Ready","status":"True","reason":"hidden"}]}}`, true},
		{"/status", `{"status":{"images":[{"names":["hidden"]}]}}`, false},
		{"", `{"metadata":{"annotations":{"holt.dev/witnesses":"hidden"}}}`, false},
		{"", `{"metadata":{"annotations":{"holt.dev/wireguard":"key"}}}`, true},
		{"", `{"metadata":{"labels":{"zone":"a"}}}`, true},
		{"", `{"spec":{"podCIDR":"10.42.0.0/24","podCIDRs":["10.42.0.0/24"]}}`, true},
		{"/status", `{"status":{"addresses":[{"type":"InternalIP","address":"192.0.2.1"}]}}`, true},
		{"/status", `{"status":{"conditions":[{"type":"Ready","status":"Unknown"}]}}`, true},
		{"", `{"metadata":{"annotations":{"a":"hidden, but the witnesses need this revision"}}}`, true},
	} {
		var n corev1.Node
		c.must("PATCH", nodes+"/a"+step.path, step.patch, 200, "Content-Type", "application/merge-patch+json").decode(t, &n)
		if step.sent {
			want = append(want, n.ResourceVersion)
		}
	}
	c.must("GET", peers, "", 200).decode(t, &list)
	if n := list.Items[0]; !fence.Lost(&n) || n.Spec.PodCIDR == "" || len(n.Status.Addresses) != 1 || len(n.Status.Images) > 0 {
		t.Errorf("listed %+v", n)
	}
	c.must("GET", peers+"&labelSelector=zone=b", "", 200).decode(t, &list)
	if len(list.Items) > 0 {
		t.Errorf("the selector was ignored: %+v", list.Items)
	}
	c.must("DELETE", nodes+"/a", "", 200)

	var got []string
	for lines := bufio.NewScanner(res.Body); lines.Scan() && !strings.Contains(lines.Text(), "DELETED"); {
		var e struct {
			Type   string
			Object corev1.Node
		}
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil || strings.Contains(lines.Text(), "hidden") {
			t.Fatalf("got %s: %v", lines.Text(), err)
		}
		if e.Type == "MODIFIED" {
			got = append(got, e.Object.ResourceVersion)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the watch sent the revisions %v, want %v", got, want)
	}
}

func TestSlicePeersKeepOnlyTheConditionsThatAreNoDefaults(t *testing.T) {
	const group = "/apis/discovery.k8s.io/v1"
	c := newCluster(t)
	c.must("POST", group+"/namespaces/default/endpointslices", `{"apiVersion":"discovery.k8s.io/v1","kind":"EndpointSlice",
		"metadata":{"name":"web","labels":{"kubernetes.io/service-name":"web"},"annotations":{"a":"hidden"}},
		"addressType":"IPv4","ports":[{"name":"http","port":80}],"endpoints":[
		{"addresses":["10.42.0.1"],"conditions":{"ready":true,"serving":true,"terminating":false},"nodeName":"a","hostname":"web-0",
		 "targetRef":{"kind":"Pod","name":"hidden"},"hints":{"forZones":[{"name":"z"}]}},
		{"addresses":["10.42.0.2"],"conditions":{"ready":false,"serving":true,"terminating":true}},
		{"addresses":["10.42.0.3"],"conditions":{"ready":true,"serving":false}}]}`, 201)
	var list metav1.List
	c.must("GET", group+"/endpointslices?view=peer", "", 200).decode(t, &list)
	const want = `"labels":{"kubernetes.io/service-name":"web"}},"addressType":"IPv4","endpoints":[` +
		`{"addresses":["10.42.0.1"],"conditions":{},"hostname":"web-0","nodeName":"a","hints":{"forZones":[{"name":"z"}]}},` +
		`{"addresses":["10.42.0.2"],"conditions":{"ready":false,"serving":true,"terminating":true}},` +
		`{"addresses":["10.42.0.3"],"conditions":{"ready":true,"serving":false}}],"ports":[{"name":"http","protocol":"TCP","port":80}]}`
	if len(list.Items) != 1 || !strings.HasSuffix(string(list.Items[0].Raw), want) {
		t.Errorf("listed %s", list.Items)
	}
	if whole := c.must("GET", group+"/endpointslices", "", 200); !strings.Contains(string(whole.body), `"name":"hidden"`) {
		t.Errorf("the view has changed the stored slice: %s", whole.body)
	}
}

// Each event must arrive before the next change is made.
func TestSlicePeersAreCompressedForClientsThatAsk(t *testing.T) {
	const (
		all = "/apis/discovery.k8s.io/v1/endpointslices"
		own = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	)
	c := newCluster(t)
	var watches []*json.Decoder
	open := func(compressed bool) {
		client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableCompression: !compressed}}
		res, err := client.Do(c.request("GET", all+"?view=peer&watch=1", ""))
		if err != nil || res.Uncompressed != compressed {
			t.Fatalf("asked for gzip: %t; got %+v, %v", compressed, res, err)
		}
		t.Cleanup(func() { res.Body.Close() })
		watches = append(watches, json.NewDecoder(res.Body))
	}
	expect := func(want string, watches ...*json.Decoder) {
		for _, w := range watches {
			var e struct {
				Type   string
				Object metav1.PartialObjectMetadata
			}
			for e.Type == "" || e.Type == "BOOKMARK" {
				testkit.Must(t, w.Decode(&e))
			}
			if got := e.Type + " " + e.Object.Labels["step"]; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
	open(false)
	open(true)
	c.must("POST", own, `{"apiVersion":"discovery.k8s.io/v1","kind":"EndpointSlice","addressType":"IPv4",
		"metadata":{"name":"web","labels":{"step":"1"}}}`, 201)
	expect("ADDED 1", watches...)
	c.must("PATCH", own+"/web", `{"metadata":{"labels":{"step":"2"}}}`, 200, "Content-Type", "application/merge-patch+json")
	expect("MODIFIED 2", watches...)
	open(true)
	expect("ADDED 2", watches[2])
	c.must("DELETE", own+"/web", "", 200)
	expect("DELETED 2", watches...)
}

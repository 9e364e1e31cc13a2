package api_test

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestPodPeersShowOnlyWhatPoliciesNeed(t *testing.T) {
	const peers, pods = "/apis/internal.holt.dev/v1/podpeers", "/api/v1/namespaces/default/pods"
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

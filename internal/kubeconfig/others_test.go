package kubeconfig

import (
	"slices"
	"testing"
)

func TestOtherServersAreOfTheSameCluster(t *testing.T) {
	got := OtherServers([]byte(`
current-context: now
contexts: [{name: then, context: {cluster: foreign}}, {name: now, context: {cluster: one}}]
clusters:
- {name: foreign, cluster: {server: "https://foreign.test", certificate-authority-data: Yg==}}
- {name: one, cluster: {server: "https://one.test", certificate-authority-data: YQ==}}
- {name: two, cluster: {server: "https://two.test", certificate-authority-data: YQ==}}
- {name: again, cluster: {server: "https://two.test", certificate-authority-data: YQ==}}
`))
	if want := []string{"https://two.test"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

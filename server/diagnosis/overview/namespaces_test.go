package overview

import "testing"

func TestANamespaceNearItsLimit(t *testing.T) {
	for limit, want := range map[string]string{
		"1": "kubectl annotate --overwrite namespace default limits.holt.dev/services=4",
		"2": "kubectl annotate --overwrite namespace default limits.holt.dev/services=4",
		"3": "",
	} {
		c := cluster(t, `services a spec: {}`, `services b spec: {}`,
			`namespaces default metadata: {annotations: {limits.holt.dev/services: "`+limit+`"}}`)
		got := ""
		for _, p := range Build(t.Context(), input(c)).Problems {
			got += p.Command
		}
		if got != want {
			t.Errorf("2 of %s Services: got %q", limit, got)
		}
	}
}

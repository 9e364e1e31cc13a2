package overview

import (
	"fmt"
	"strings"
	"testing"
)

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

func TestAHalfRestoredNamespace(t *testing.T) {
	const namespace = "namespaces default"
	const configMap = "configmaps holt-restore"
	journal := func(object, stage, from string) string {
		return fmt.Sprintf(`%s metadata: {annotations: {holt.dev/restore: '{"id":"a","point":"b","stage":%q,"from":%q}'}}`,
			object, stage, from)
	}
	const ofUser = "delete its ConfigMap holt-restore; if the restore was interrupted, have the namespace's admin resume it $ " +
		"holt namespace restore default"
	for name, test := range map[string]struct {
		objects []string
		want    string
	}{
		"a copy":               {[]string{journal(namespace, "volumes", "shop")}, "resume it $ holt namespace restore shop --into default"},
		"by its admin":         {[]string{journal(configMap, "workloads", "default")}, ofUser},
		"after an earlier one": {[]string{journal(namespace, "ready", "default"), journal(configMap, "volumes", "default")}, ofUser},
		"only starting":        {[]string{journal(namespace, "ready", "default")}, ""},
		"a forged source":      {[]string{journal(configMap, "volumes", "shop")}, ""},
	} {
		got := ""
		for _, p := range Build(t.Context(), input(cluster(t, test.objects...))).Remaining() { // which alerts are sent for
			got += p.Reason + " $ " + p.Command
		}
		if !strings.HasSuffix(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

package alerts

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
)

const (
	withheldValue = "(value withheld)"
	// A shorter value, such as "true", also occurs by chance.
	minSecretValue = 6
	// A diagnosis may have only the beginning of a longer value.
	longSecretValue = 64
)

// secretFilter removes the values of Secrets from alerts. A diagnosis can get one from a program's output, or from the runtime's
// error for a command into which a variable was expanded.
type secretFilter struct {
	// views are the states before and after the report, so that a pod that came or went in between is in one of them.
	views []fsm.View
	// byNamespace caches the results of secretValues.
	byNamespace map[string][]string
}

func newSecretFilter(views ...fsm.View) *secretFilter {
	return &secretFilter{views: views, byNamespace: map[string][]string{}}
}

// apply changes the alerts in place. An alert without a namespace may quote objects of any namespace, so all Secrets count for it.
func (f *secretFilter) apply(alerts []holtapi.Alert) {
	for i := range alerts {
		alert := &alerts[i]
		if _, known := f.byNamespace[alert.Namespace]; !known {
			f.byNamespace[alert.Namespace] = f.secretValues(alert.Namespace)
		}
		for _, value := range f.byNamespace[alert.Namespace] {
			// A value such as the user name postgres is often part of the app's name, which the message shows anyway.
			if !strings.Contains(alert.Namespace+"/"+alert.Object, value) {
				alert.Reason = withoutValue(alert.Reason, value)
				alert.Output = withoutValue(alert.Output, value)
			}
		}
	}
}

func withoutValue(text, value string) string {
	text = strings.ReplaceAll(text, value, withheldValue)
	if len(value) <= longSecretValue {
		return text
	}
	if before, _, found := strings.Cut(text, value[:longSecretValue/2]); found {
		return before + withheldValue
	}
	return text
}

// secretValues returns the values of the Secrets that the pods of a namespace use, as a diagnosis would spell them. The longest
// come first, because one value may contain another. The empty namespace stands for all.
func (f *secretFilter) secretValues(namespace string) []string {
	used := map[*fsm.Object]bool{}
	for _, v := range f.views {
		for o := range v.List("pods", namespace) {
			for _, name := range podrules.References(o.Value.(*corev1.Pod), secrets.Resource) {
				if secret, exists := v.Get(fsm.Key{Resource: secrets.Resource, Namespace: o.Namespace, Name: name}); exists {
					used[secret] = true
				}
			}
		}
	}
	values := map[string]bool{}
	for secret := range used {
		for _, data := range secret.Value.(*corev1.Secret).Data {
			value := strings.TrimSpace(string(data))
			if len(value) < minSecretValue {
				continue
			}
			value = plaintext.Truncate(value, holtapi.MaxDiagnosisText)
			quoted := strconv.Quote(value)
			values[plaintext.OneLine(quoted[1:len(quoted)-1])] = true
			values[plaintext.OneLine(value)] = true
		}
	}
	delete(values, "")
	return slices.SortedFunc(maps.Keys(values), func(a, b string) int { return cmp.Or(len(b)-len(a), cmp.Compare(a, b)) })
}

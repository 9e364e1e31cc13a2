package nodeselector_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules/nodeselector"
)

type term = corev1.NodeSelectorTerm

// node has a name that is too long for a label value.
var node = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: strings.Repeat("n", 70),
	Labels: map[string]string{"zone": "a", "cores": "8", "empty": ""}}}

// parse reads requirements of the form "key operator values...".
func parse(all ...string) (out []corev1.NodeSelectorRequirement) {
	for _, text := range all {
		words := strings.Fields(text)
		out = append(out, corev1.NodeSelectorRequirement{Key: words[0], Operator: corev1.NodeSelectorOperator(words[1]), Values: words[2:]})
	}
	return out
}

func TestOperators(t *testing.T) {
	for text, want := range map[string]bool{
		"zone In b a": true, "zone In b": false, "rack In a": false,
		"zone NotIn b": true, "zone NotIn b a": false, "rack NotIn a": true,
		"empty Exists": true, "rack Exists": false,
		"rack DoesNotExist": true, "empty DoesNotExist": false,
		"cores Gt 7": true, "cores Gt 8": false, "cores Gt 10": false,
		"cores Lt 10": true, "cores Lt 8": false, "rack Lt 1": false,
		"zone Lt 1": false, "cores Gt x": false, "cores Gt": false, "cores Gt 1 2": false,
		"cores Unknown 8": false,
	} {
		if got := nodeselector.MatchesTerm(node, &term{MatchExpressions: parse(text)}); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}

func TestMatchesPod(t *testing.T) {
	require := func(terms ...term) *corev1.Affinity {
		return &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
			RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: terms}}}
	}
	yes := term{MatchExpressions: parse("zone In a")}
	no := term{MatchExpressions: parse("zone In b")}
	named := parse("metadata.name In " + node.Name)
	for name, tc := range map[string]struct {
		selector map[string]string
		affinity *corev1.Affinity
		want     bool
	}{
		"nothing":            {nil, nil, true},
		"no node affinity":   {nil, &corev1.Affinity{}, true},
		"nothing required":   {nil, &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{}}, true},
		"selector":           {map[string]string{"zone": "a", "empty": ""}, nil, true},
		"missing label":      {map[string]string{"rack": ""}, nil, false},
		"only the affinity":  {map[string]string{"zone": "b"}, require(yes), false},
		"only the selector":  {map[string]string{"zone": "a"}, require(no), false},
		"no terms":           {nil, require(), false},
		"empty term":         {nil, require(term{}), false},
		"any term":           {nil, require(no, term{}, yes), true},
		"all requirements":   {nil, require(term{MatchExpressions: parse("zone In a", "rack Exists")}), false},
		"name":               {nil, require(term{MatchFields: named}), true},
		"not the name":       {nil, require(term{MatchFields: parse("metadata.name NotIn " + node.Name)}), false},
		"unknown field":      {nil, require(term{MatchFields: parse("spec.name In " + node.Name)}), false},
		"name, but no label": {nil, require(term{MatchFields: named, MatchExpressions: no.MatchExpressions}), false},
	} {
		if got := nodeselector.MatchesPod(node, &corev1.PodSpec{NodeSelector: tc.selector, Affinity: tc.affinity}); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

package keptconfig_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/keptconfig"
)

func TestACopyLeadsBackToItsOriginalUnlessThatIsProtected(t *testing.T) {
	for name, wantCopy := range map[string]bool{"db": true, strings.Repeat("a", validation.DNS1123SubdomainMaxLength): true, "holt-cluster": false} {
		key := fsm.Key{Resource: keptconfig.Secrets, Namespace: "kube-system", Name: name}
		kept := keptconfig.NewCopy(&fsm.Object{Key: key, Value: &corev1.Secret{}}, nil)
		if errs := validation.IsDNS1123Subdomain(kept.GetName()); len(errs) > 0 {
			t.Errorf("the copy of %s has an invalid name: %v", name, errs)
		}
		original, isCopy := keptconfig.OriginalKey(&fsm.Object{Key: keptconfig.CopyKey(key), Value: kept})
		if original != key || isCopy != wantCopy {
			t.Errorf("the copy of %s leads to %v (%t)", name, original, isCopy)
		}
	}
}

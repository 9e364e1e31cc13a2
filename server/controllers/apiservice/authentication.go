package apiservice

import (
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

var configMap = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: "extension-apiserver-authentication"}

// NewAuthentication returns the controller that maintains the ConfigMap extension-apiserver-authentication. proxyCA is
// the Secret with the CA that verifies the front proxy, and proxyName is the front proxy's common name.
func NewAuthentication(proxyCA fsm.Key, proxyName string) controllers.Controller {
	relevant := func(_ fsm.View, o *fsm.Object) []fsm.Key {
		if o.Key != configMap && o.Key != proxyCA && o.Key != clusterkeys.Key {
			return nil
		}
		return []fsm.Key{configMap}
	}
	return controllers.Controller{
		Name:    "cluster-authentication-trust-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{configMap.Resource: relevant, proxyCA.Resource: relevant},
		Plan: func(v fsm.View, _ fsm.Key, _ time.Time) controllers.Plan {
			proxy := clusterkeys.Bundle(v, proxyCA)
			if len(proxy) == 0 {
				return controllers.Plan{}
			}
			return publish(v, map[string]string{
				"client-ca-file":                     string(clusterkeys.Bundle(v, clusterkeys.Key)),
				"requestheader-client-ca-file":       string(proxy),
				"requestheader-allowed-names":        fmt.Sprintf("[%q]", proxyName),
				"requestheader-username-headers":     `["X-Remote-User"]`,
				"requestheader-uid-headers":          `["X-Remote-Uid"]`,
				"requestheader-group-headers":        `["X-Remote-Group"]`,
				"requestheader-extra-headers-prefix": `["X-Remote-Extra-"]`,
			})
		},
	}
}

func publish(v fsm.View, data map[string]string) (p controllers.Plan) {
	stored, ok := v.Get(configMap)
	if !ok {
		p.Create(configMap.Resource, &corev1.ConfigMap{Data: data,
			ObjectMeta: metav1.ObjectMeta{Namespace: configMap.Namespace, Name: configMap.Name}})
		return p
	}
	if have := stored.Value.(*corev1.ConfigMap); !maps.Equal(have.Data, data) {
		next := have.DeepCopy()
		next.Data = data
		p.Update(configMap.Resource, next)
	}
	return p
}

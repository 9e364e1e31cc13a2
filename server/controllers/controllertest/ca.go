package controllertest

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// SetCA sets the cluster's CA bundle.
func (c *Cluster) SetCA(bundle string) {
	key := clusterkeys.Key
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name},
		Data: map[string][]byte{clusterkeys.CACert: []byte(bundle)}}
	if old, ok := c.Store.View().Get(key); ok {
		secret.ObjectMeta = *old.Value.(*corev1.Secret).ObjectMeta.DeepCopy()
		c.write(controllers.Update, secret, false)
		return
	}
	c.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: key.Namespace}}, secret)
}

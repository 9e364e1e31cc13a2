package logs_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/monitoring/history/logs"
)

func TestAnEvictedStreamExplainsWhy(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.pod("a", "n1")
		handler := logs.New(c.cfg)
		var newest *client
		for i := range 128 {
			newest = c.openAs(handler, auth.User{Name: fmt.Sprint(auth.ServiceAccountPrefix, "hog:s", i%4)}, follow)
		}
		newest.want("a")
		for range 6 { // two come from the reserve, and each of the others evicts a stream of another account
			c.openAs(handler, auth.User{Name: "ann"}, follow).want("a")
		}
		last := newest.want("", "closed this stream to make room for another client")
		if !last.Last || !last.Failed {
			c.Errorf("the evicted stream ends with %+v", last)
		}
	})
}

func TestAStreamEndsWithItsServiceAccount(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.pod("a", "n1")
		account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "robot"}}
		c.create("serviceaccounts", account)
		w := c.openAs(logs.New(c.cfg), auth.User{Name: auth.ServiceAccountPrefix + "ns:robot", UID: string(account.UID)}, follow)
		w.want("a")
		c.apply(fsm.Delete, "serviceaccounts", account)
		w.want("", "your service account was deleted")
	})
}

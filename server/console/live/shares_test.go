package live_test

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/console/consoletest"
)

// isOpen reports whether the console still gets the Update that is due each second.
func (c *console) isOpen() bool {
	before := len(c.after(2 * time.Second).received)
	return len(c.after(2*time.Second).received) > before
}

func TestANamespaceCannotTakeAllConsoles(t *testing.T) {
	withShop(t, func(t *testing.T, f *fixture) {
		hog := func(i int) *console {
			c := f.connect(auth.User{Name: fmt.Sprint(auth.ServiceAccountPrefix, "hog:s", i%4)}, "", 100)
			synctest.Wait()
			return c
		}
		oldest := hog(0)
		var newest *console
		for i := 1; i < 256; i++ {
			newest = hog(i)
		}
		consoletest.Equal(t, "the code of the namespace's last console", newest.Code, http.StatusOK)
		for range 20 {
			consoletest.Equal(t, "the code for another user", f.open(consoletest.Tenant).Code, http.StatusOK)
		}
		consoletest.Equal(t, "the code for the administrator", f.open(consoletest.Admin).Code, http.StatusOK)
		consoletest.Equal(t, "the code of a console that reconnects", hog(3).Code, http.StatusTooManyRequests)
		consoletest.Equal(t, "whether the oldest and the newest are open", []bool{oldest.isOpen(), newest.isOpen()}, []bool{true, false})
	})
}

func TestAConsoleEndsWithItsServiceAccount(t *testing.T) {
	withShop(t, func(t *testing.T, f *fixture) {
		account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "robot"}}
		f.Create(account)
		stored, _ := f.Store.View().Get(fsm.Key{Resource: "serviceaccounts", Namespace: "default", Name: "robot"})
		user := auth.User{Name: auth.ServiceAccountPrefix + "default:robot", UID: string(stored.Value.GetUID())}
		c := f.open(user)
		ofEarlierAccount := f.open(auth.User{Name: user.Name, UID: "earlier"})
		consoletest.Equal(t, "whether the consoles are open", []bool{c.isOpen(), ofEarlierAccount.isOpen()}, []bool{true, false})
		f.Remove(account)
		consoletest.Equal(t, "whether the console is open after the deletion", c.isOpen(), false)
	})
}

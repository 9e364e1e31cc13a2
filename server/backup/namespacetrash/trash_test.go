package namespacetrash

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/trashed"
)

type world struct {
	*ct.Cluster
	t     *testing.T
	trash *Trash
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		c.Put(features.List(features.RecoveryPoints))
		c.Put(volumedata.TrashSetting(time.Hour))
		trash := &Trash{Store: c.Store, Kinds: c.Kinds, Propose: c.Propose, DeletionDelay: 5 * time.Second, Log: slog.New(slog.DiscardHandler)}
		test(&world{Cluster: c, t: t, trash: trash})
	})
}

func (w *world) lead() (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	go w.trash.Lead()(ctx)
	synctest.Wait()
	return func() {
		cancel()
		synctest.Wait()
	}
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// terminate makes a namespace with these Secrets terminate. Its UID is its name.
func (w *world) terminate(name string, secrets ...[]byte) {
	w.Put(&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: name, Name: "default"}})
	for i, value := range secrets {
		w.Put(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: name, Name: fmt.Sprint(i)}, Data: map[string][]byte{"key": value}})
	}
	w.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name), DeletionTimestamp: new(metav1.Now())}})
	synctest.Wait()
}

func (w *world) drop(resource, namespace, name string) {
	testkit.Must(w.t, w.trash.apply(w.t.Context(), deleteOp(fsm.Key{Resource: resource, Namespace: namespace, Name: name})))
}

func (w *world) wantTrash(want ...string) {
	w.t.Helper()
	var got []string
	for _, n := range trashed.List(w.Store.View()) {
		got = append(got, fmt.Sprintf("%s %d late=%t", n.Name, n.Objects, n.Late))
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("the trash has %q, want %q", got, want)
	}
}

func (w *world) wantRecords(want int) {
	w.t.Helper()
	records := slices.Collect(w.Store.View().List(kinds.TrashStore, ""))
	if len(records) != want {
		w.t.Fatalf("the trash has %d records, want %d", len(records), want)
	}
}

func noise(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

func TestALargeNamespaceComesBackAndExpires(t *testing.T) {
	inWorld(t, func(w *world) {
		w.lead()
		value := noise(2 * partSize)
		w.terminate("shop", value)
		w.drop(namespaces, "", "shop")
		pass(time.Hour - time.Minute)
		w.wantRecords(3)
		saved, err := trashed.Objects(w.Store.View(), "shop")
		testkit.Must(w.t, err)
		var secret corev1.Secret
		testkit.Must(w.t, runtime.DefaultUnstructuredConverter.FromUnstructured(saved.Objects[0].Object, &secret))
		if !bytes.Equal(secret.Data["key"], value) {
			w.t.Error("the Secret has changed")
		}
		pass(2 * time.Minute)
		w.wantRecords(0)
	})
}

func TestWhatIsNotSaved(t *testing.T) {
	inWorld(t, func(w *world) {
		w.lead()
		w.terminate("empty")
		w.drop("configmaps", volumedata.TrashNamespace, volumedata.TrashName)
		w.terminate("trash-is-off", nil)
		w.Put(volumedata.TrashSetting(time.Hour))
		w.Put(features.List(features.StandIns))
		w.terminate("old-server", nil)
		w.wantRecords(0)
	})
}

func TestANewLeaderNeitherReplacesNorSavesAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.lead()
		w.terminate("shop", nil, nil)
		w.terminate("erased", noise(partSize))
		_, err := w.trash.erase(w.t.Context(), w.Store.View(), "erased")
		testkit.Must(w.t, err)
		w.wantRecords(2)
		w.drop("secrets", "shop", "0")
		pass(time.Minute)
		stop()
		w.terminate("late", nil)
		pass(5 * time.Second)
		w.terminate("in-time", nil)
		w.lead()
		w.wantTrash("in-time 2 late=false", "late 2 late=true", "shop 3 late=false")
		w.drop(namespaces, "", "erased")
		pass(tidyInterval)
		w.wantRecords(3)
	})
}

func TestAFailedSaveIsRepeatedWithTheWholeNamespace(t *testing.T) {
	inWorld(t, func(w *world) {
		fullUntil := time.Now().Add(retryDelay)
		w.Refuse = func(ops []fsm.Op) error {
			if ops[0].Namespace == kinds.TrashEntries && time.Now().Before(fullUntil) {
				return errors.New("the disk is full")
			}
			return nil
		}
		w.lead()
		w.terminate("shop", noise(partSize))
		w.drop("secrets", "shop", "0")
		w.drop(namespaces, "", "shop")
		pass(2 * time.Minute)
		w.wantTrash("shop 2 late=false")
		w.wantRecords(2)
	})
}

func TestANamespaceThatARestoreBroughtBackIsSavedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.lead()
		w.terminate("shop", nil)
		w.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop", UID: "shop"}})
		pass(time.Minute)
		w.terminate("shop", nil, nil)
		w.wantTrash("shop 3 late=false")
	})
}

func TestNamespacesWithVolumesLeaveLast(t *testing.T) {
	inWorld(t, func(w *world) {
		third := make([]string, maxBytes/partSize/3)
		for _, name := range []string{"with-volumes", "older", "newer"} {
			entry := &kinds.TrashRecord{ObjectMeta: metav1.ObjectMeta{Namespace: kinds.TrashEntries, Name: name}, Deleted: metav1.Now(), Parts: third}
			if name == "with-volumes" {
				entry.Volumes = []string{"pv"}
			}
			testkit.Must(w.t, w.trash.put(w.t.Context(), fsm.Create, entry))
			pass(time.Second)
		}
		for _, c := range []struct {
			volumes []string
			size    int
			want    string
		}{
			{nil, 1, "[] true"},
			{nil, maxBytes / 4, "[older] true"},
			{nil, maxBytes * 3 / 4, "[] false"},
			{[]string{"pv"}, maxBytes * 3 / 4, "[older newer with-volumes] true"},
			{[]string{"pv"}, maxBytes + 1, "[] false"},
		} {
			leaving, fits := makeRoom(w.Store.View(), &kinds.TrashRecord{Volumes: c.volumes}, c.size)
			var names []string
			for _, entry := range leaving {
				names = append(names, entry.Name)
			}
			got := fmt.Sprint(names, fits)
			if got != c.want {
				w.t.Errorf("%d bytes with the volumes %v: got %s, want %s", c.size, c.volumes, got, c.want)
			}
		}
	})
}

package inventory_test

import (
	"errors"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

func TestKeepDiscardAndErase(t *testing.T) {
	for _, kind := range []transfer.Kind{transfer.Directory, transfer.Image} {
		t.Run(string(kind), func(t *testing.T) {
			n := newNode(t)
			if kind == transfer.Image {
				n.addImage("v", copies.Spec{})
			} else {
				n.addVolume("v", 1)
			}
			n.wantConflict(n.ask(kind, "v", volumedata.Discard), "still has a copy")
			clear(n.volumes)
			clear(n.records)
			n.wantConflict(n.ask(kind, "v", volumedata.Erase), "not in the trash")

			testkit.Must(t, n.ask(kind, "v", volumedata.Discard))
			n.wantPublished("trashed v")
			testkit.Must(t, n.ask(kind, "v", volumedata.Keep))
			n.wantPublished("unclaimed v")
			testkit.Must(t, n.ask(kind, "v", volumedata.Discard))
			testkit.Must(t, n.ask(kind, "v", volumedata.Erase))
			n.wantPublished()
			n.wantConflict(n.ask(kind, "v", volumedata.Keep), "has no data")
		})
	}
}

func TestARequestBeforeTheFirstPassReportsTheTrash(t *testing.T) {
	n := newNode(t)
	n.trash("a", 1)
	n.trash("b", 1)
	n.restart()
	testkit.Must(t, n.ask(transfer.Directory, "a", volumedata.Keep))
	n.wantPublished("unclaimed a", "trashed b")
}

func TestOnlyADiscardedCopyIsErasedWhileItsVolumeExists(t *testing.T) {
	n := newNode(t)
	n.trash("v", 1)
	n.addVolume("v", 1).Annotations[localvolume.NodeAnnotation] = "there"
	n.wantConflict(n.ask(transfer.Directory, "v", volumedata.Erase), "may be needed")
	testkit.Must(t, n.ask(transfer.Directory, "v", volumedata.Discard))

	moving := n.volumes["v"]
	n.volumes["v"] = localvolume.WithMove(moving, localvolume.Move{ID: "1", From: "there", To: here, Active: true})
	n.wantConflict(n.ask(transfer.Directory, "v", volumedata.Erase), "may be needed")
	n.volumes["v"] = moving
	testkit.Must(t, n.ask(transfer.Directory, "v", volumedata.Erase))
	n.wantDirs()
}

func TestDataThatBlocksANewReplicaCanBeDiscarded(t *testing.T) {
	n := newNode(t)
	n.setting = nil
	n.addImage("v", copies.Spec{Mirror: &copies.Mirror{}, Copies: []copies.Copy{
		{Node: "there", ID: 1, State: copies.Current, Size: imageSize}, {Node: here, ID: 3, State: copies.Stale}}}, "unclaimed")
	n.wantReport("unclaimed v")
	testkit.Must(t, n.ask(transfer.Image, "v", volumedata.Discard))
	n.wantPublished()
}

func TestRejectedRequestsChangeNothing(t *testing.T) {
	n := newNode(t)
	n.setting = nil
	n.addVolume("v", 1)
	n.update()
	clear(n.volumes)
	for _, name := range []string{"", "..", "../volumes", ".labels", "other"} {
		n.wantConflict(n.ask(transfer.Directory, name, volumedata.Discard), "has no data")
	}
	n.wantConflict(n.ask("nonsense", "v", volumedata.Discard), "has no data")
	if err := n.ask(transfer.Directory, "v", "nonsense"); !apierrors.IsBadRequest(err) {
		t.Errorf("an unknown operation: %v", err)
	}
	n.readErr = errAway
	if err := n.ask(transfer.Directory, "v", volumedata.Discard); !errors.Is(err, errAway) {
		t.Errorf("without a server: %v", err)
	}
	n.wantDirs("v")
}

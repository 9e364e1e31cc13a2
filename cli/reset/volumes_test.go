package reset

import (
	"io"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestAFrozenDiskImageLeavesNothing(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	shell(t, dir, `mkdir -p data/diskimages/pvc-1 data/volumes/.transfers/folder.pvc-2 run/diskimages/pvc-1 run/drbd/calls run/drbd/devices
		touch data/lock run/boot run/drbd/devices/pvc-3
		fallocate -l 8M data/diskimages/pvc-1/image; mkfs.ext4 -q data/diskimages/pvc-1/image`)
	device, err := loop.Attach(dir + "/data/diskimages/pvc-1/image")
	testkit.Must(t, err)
	shell(t, dir, "mount "+device+" run/diskimages/pvc-1; fsfreeze -f run/diskimages/pvc-1")
	agent := machine.Role{Name: machine.Agent, Settings: map[string]string{"data-dir": dir + "/data", "run-dir": dir + "/run"}}
	var p plan
	var out strings.Builder
	planThaw(&p, agent)
	testkit.Must(t, planDirectories(&p, machine.Machine{Agent: agent}, knownVolumes{"pvc-1": {note: "claim a/b"}}))
	testkit.Must(t, p.execute(t.Context(), Options{Yes: true, Force: true, Out: &out}, ""))
	if !strings.Contains(out.String(), "the data of volume pvc-1 (claim a/b)") {
		t.Errorf("the list does not name the volume:\n%s", &out)
	}
	if left := shell(t, dir, `ls -A; cat /proc/self/mounts /sys/block/loop*/loop/backing_file 2>&1 | grep -F "$PWD/" || true`); left != "" {
		t.Errorf("left behind:\n%s", left)
	}
}

func TestTheLastCopyOfAVolumeNeedsForce(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	const trashed = `{"trash":{"deleted":"2026-01-01T00:00:00Z"}}`
	for name, c := range map[string]struct {
		tag        string
		known      knownVolumes
		isLastCopy bool
	}{
		"in-use":             {known: knownVolumes{"pvc-1": {note: "claim a/b"}}, isLastCopy: true},
		"unclaimed":          {tag: `{"namespace":"a","claim":"b"}`, isLastCopy: true},
		"deletion-is-undone": {tag: trashed, known: knownVolumes{"pvc-1": {note: "claim a/b"}}, isLastCopy: true},
		"deleted":            {tag: trashed},
		"ephemeral":          {tag: `{"ephemeral":true}`},
		"replicated":         {known: knownVolumes{"pvc-1": {survives: true}}},
	} {
		shell(t, dir, "mkdir -p "+name+"/diskimages/pvc-1; cd "+name+"; touch lock; echo '"+c.tag+"' > diskimages/pvc-1/label.json")
		agent := machine.Role{Name: machine.Agent, Settings: map[string]string{"data-dir": dir + "/" + name}}
		var p plan
		testkit.Must(t, planDirectories(&p, machine.Machine{Agent: agent}, c.known))
		err := p.execute(t.Context(), Options{Yes: true, Out: io.Discard}, "")
		isRejected := err != nil && strings.Contains(err.Error(), "the last copy")
		if isRejected != c.isLastCopy || machine.Exists(agent.Path("diskimages/pvc-1")) != c.isLastCopy {
			t.Errorf("%s: the reset has returned %v", name, err)
		}
	}
}

func TestThePlanListsDataWithoutARecord(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	shell(t, dir, `mkdir data; cd data; touch lock
		mkdir -p volumes/.labels volumes/.removed-pvc-0/files volumes/pvc-1 volumes/pvc-2 volumes/adopted volumes/unknown diskimages/any
		echo '{"namespace":"shop","claim":"db","trash":{"deleted":"2026-01-01T00:00:00Z"}}' > volumes/.labels/pvc-1.json
		echo '{"class":"local"}' > volumes/.labels/adopted.json
		echo '{"namespace":"shop","claim":"cache"}' > diskimages/any/label.json`)
	agent := machine.Role{Name: machine.Agent, Settings: map[string]string{"data-dir": dir + "/data"}}
	var p plan
	var out strings.Builder
	testkit.Must(t, planDirectories(&p, machine.Machine{Agent: agent}, nil))
	testkit.Must(t, p.execute(t.Context(), Options{Yes: true, Force: true, Out: &out}, ""))
	for _, want := range []string{
		"the data of volume pvc-1 (last used by claim shop/db; in the trash)",
		"the data of volume pvc-2: the last copy\n",
		"the data of volume adopted: the last copy\n",
		"the data of volume any (last used by claim shop/cache)",
		"volumes/unknown: it may be the data of a volume",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the plan lacks %q:\n%s", want, &out)
		}
	}
	if left := shell(t, dir, "find data"); left != "data\ndata/volumes\ndata/volumes/unknown\n" {
		t.Errorf("left behind:\n%s", left)
	}
}
